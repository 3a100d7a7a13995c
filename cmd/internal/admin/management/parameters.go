package management

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// parameterBytesMax bounds a global parameter's value.
const parameterBytesMax = 64 << 10

// GlobalParameters lists the parameters that users have set, with their secrets.
func (c *Cluster) GlobalParameters() []api.GlobalParameter {
	rows := []api.GlobalParameter{}
	c.groups.View(groups.System, func(m *core.View) {
		for _, p := range m.Parameters() {
			if !strings.HasPrefix(p.Name, "\x00") { // hides internal parameters, such as identity.KeysParameter
				rows = append(rows, api.GlobalParameter{Name: p.Name, Value: json.RawMessage(p.Value)})
			}
		}
	})
	return rows
}

// SetGlobalParameter sets a global parameter to a JSON value, or removes it if value is nil.
func (c *Cluster) SetGlobalParameter(ctx context.Context, by, name string, value json.RawMessage) error {
	text, err := parameterText(name, value)
	if err == nil {
		err = c.checkGlobal(name, value)
	}
	if err != nil {
		return err
	}
	if name == api.ModeParameter && text != c.groups.Parameter(name) {
		return c.o.Link.ChangeMode(ctx, func() error { return c.storeGlobal(ctx, by, name, text) })
	}
	if name == api.RulesParameter {
		changes, _ := config.ParseRules(value) // it has been checked
		text = string(c.o.Settings.WithStoredRules(changes))
	}
	return c.storeGlobal(ctx, by, name, text)
}

// storeGlobal stores a valid parameter, and returns once the groups that need it have it.
func (c *Cluster) storeGlobal(ctx context.Context, by, name, text string) error {
	event := "parameter_set"
	if text == "" {
		event = "parameter_cleared"
	}
	err := c.accounts.SetParameter(ctx, audit.Event{Event: event, By: by, Text: name}, entry.Parameter{Name: name, Value: text})
	switch {
	case err != nil:
		return err
	case name == api.ModeParameter:
		err = linkmode.Spread(ctx, c.groups, c.groups.Data())
	case name == api.RulesParameter:
		err = c.o.Settings.SpreadRules(ctx)
	}
	if err != nil {
		return api.Unavailable{Err: err}
	}
	return nil
}

// parameterText validates a parameter, and returns its value as the compact JSON that is stored.
func parameterText(name string, value json.RawMessage) (string, error) {
	if err := accounts.CheckName("parameter name", name); err != nil {
		return "", err
	}
	var text bytes.Buffer
	if value != nil {
		if err := json.Compact(&text, value); err != nil {
			return "", err
		}
		// An export nests the value three levels deep, and must still be readable.
		if _, err := jsontext.Read(slices.Concat([]byte("[[["), validJSON(text.Bytes()), []byte("]]]"))); err != nil {
			return "", fmt.Errorf("parameter '%s' could not be imported from an export: %w", name, err)
		}
	}
	if text.Len() > parameterBytesMax {
		return "", fmt.Errorf("parameter '%s' has %d bytes, at most %d are allowed", name, text.Len(), parameterBytesMax)
	}
	return text.String(), nil
}

// ProtectVhost turns a vhost's protection from deletion on or off.
func (c *Cluster) ProtectVhost(ctx context.Context, by, name string, protected bool) error {
	v, ok := c.accounts.Vhost(name)
	if !ok {
		return noVhost(name)
	}
	if v.Protected == protected {
		return nil
	}
	cmd := entry.Parameter{Vhost: v.ID, Name: core.ParameterProtected}
	if protected {
		cmd.Value = "true"
	}
	return c.accounts.SetParameter(ctx, audit.Event{Event: "vhost_protected", By: by, Vhost: name, Text: fmt.Sprint(protected)}, cmd)
}

// checkGlobal validates a global parameter that the cluster interprets. A nil value removes it.
func (c *Cluster) checkGlobal(name string, value json.RawMessage) error {
	if name == placement.Parameter {
		return c.o.Mover.CheckRules(value)
	}
	if name == api.ModeParameter && value != nil {
		_, err := linkmode.Parse(value)
		return err
	}
	if name == api.RulesParameter {
		rules, err := config.ParseRules(value)
		if err != nil {
			return err
		}
		return rules.Check()
	}
	return c.accounts.CheckRules(name, value)
}

// setTracing turns a vhost's firehose on or off, if the request asks for that.
func (c *Cluster) setTracing(ctx context.Context, by string, v core.RegisteredVhost, request api.NewVhost) error {
	if !request.ChangesTracing(v.Tracing) {
		return nil
	}
	cmd := entry.Parameter{Vhost: v.ID, Name: core.ParameterTracing}
	if request.Tracing {
		cmd.Value = "true"
	}
	return c.accounts.SetParameter(ctx, audit.Event{Event: "vhost_tracing", By: by, Vhost: v.Name, Text: fmt.Sprint(request.Tracing)}, cmd)
}
