package migrate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/ldap"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

// Trial is the result of a sample login.
type Trial struct {
	Sample string `json:"sample"` // "the sample token", or "the login of 'NAME'"
	api.Explanation
}

// Logins is the login configuration with which sample passwords and tokens are tried.
type Logins struct {
	Parameters map[string]string // the global parameters oauth2 and ldap, with their secrets
	Directory  ldap.Settings
}

// Try checks a token or a password as a node would after the migration, with RabbitMQ's users and
// vhosts. It contacts the provider or the directory. A sample that would be refused, or that would
// get no rights, is a blocker.
func (r *Report) Try(ctx context.Context, logins Logins, sample identity.Secret) {
	trial := Trial{Sample: "the sample token"}
	if !sample.Bearer {
		trial.Sample = fmt.Sprintf("the login of '%s'", auth.Loggable(sample.User))
	}
	var err error
	if trial.Explanation, err = r.explain(ctx, logins, sample); err != nil {
		trial.Explanation = api.Explanation{
			Checks: []api.LoginCheck{{Name: "rules", Detail: err.Error()}},
			Tags:   []string{}, Scopes: []string{}, Ignored: []api.IgnoredScope{}, Rights: []api.Right{},
		}
	}
	if trial.Accepted && trial.Owner == "" {
		trial.Rights = append(trial.Rights, r.rightsOf(trial.User)...)
	}
	r.Trials = append(r.Trials, trial)
	switch {
	case !trial.Accepted:
		failed := trial.Checks[len(trial.Checks)-1]
		remedy := failed.Name + ": " + failed.Detail
		if trial.Backend == identity.LocalName && logins.Parameters[ldap.Parameter] != "" {
			remedy += "; the directory checks only users without a local password, so clear that of this user"
		}
		r.InTheWay = append(r.InTheWay, finding(trial.Sample+" would be refused", remedy))
	case len(trial.Tags)+len(trial.Rights) == 0:
		r.InTheWay = append(r.InTheWay, finding(trial.Sample+" would get no permission in any vhost, and no tag",
			"compare its scopes or groups with the rules; aliases and other settings in advanced.config are not translated"))
	}
}

// explain tries a sample password or token, and returns the result of each check. It returns an
// error if the login backend for it cannot be configured.
func (r *Report) explain(ctx context.Context, logins Logins, sample identity.Secret) (api.Explanation, error) {
	users := r.users()
	host := identity.Host{
		Local:     users.User,
		Connected: func() []*auth.Identity { return nil },
		Changed:   func() {},
		Logger:    slog.New(slog.DiscardHandler),
	}
	options := identity.Options{Host: host, Users: auth.New(auth.Options{Users: users})}
	if !sample.Bearer && users[sample.User].PasswordHash == "" {
		directory, err := openDirectory(host, logins)
		if err != nil {
			return api.Explanation{}, err
		}
		options.Directory = directory
	}
	service := identity.New(options)
	service.Update(maps.Clone(logins.Parameters))
	vhosts := []string{"/"}
	for _, v := range r.defined.Vhosts {
		vhosts = append(vhosts, v.Name)
	}
	return service.Explain(ctx, sample, slices.Compact(slices.Sorted(slices.Values(vhosts)))), nil
}

func openDirectory(host identity.Host, logins Logins) (*ldap.Directory, error) {
	rules := logins.Parameters[ldap.Parameter]
	if rules == "" {
		return nil, errors.New("the user has no local password, and there are no rules for LDAP")
	}
	if _, err := ldap.ParseRules([]byte(rules)); err != nil {
		return nil, fmt.Errorf("the global parameter ldap is invalid: %w", err)
	}
	return ldap.New(host, logins.Directory)
}

// users returns RabbitMQ's users as an import would create them.
func (r *Report) users() auth.Static {
	users := auth.Static{}
	for _, defined := range r.defined.Users {
		u := auth.User{Name: defined.Name, Algorithm: defined.HashingAlgorithm}
		if defined.PasswordHash != nil {
			u.PasswordHash = *defined.PasswordHash
		}
		if defined.Tags != nil {
			u.Tags = *defined.Tags
		}
		users[u.Name] = u
	}
	return users
}

// rightsOf returns the permissions that RabbitMQ's definitions give a local user.
func (r *Report) rightsOf(user string) (rights []api.Right) {
	for _, p := range r.defined.Permissions {
		if p.User != user {
			continue
		}
		rights = append(rights,
			api.Right{Vhost: p.Vhost, Permission: "configure", Name: p.Configure},
			api.Right{Vhost: p.Vhost, Permission: "write", Name: p.Write},
			api.Right{Vhost: p.Vhost, Permission: "read", Name: p.Read})
	}
	return slices.DeleteFunc(rights, func(right api.Right) bool { return right.Name == "" })
}
