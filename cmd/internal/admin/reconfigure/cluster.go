package reconfigure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/logs"
)

const callTimeout = 10 * time.Second

var (
	showMethod   = peer.Method[peer.None, api.NodeSettings]{Name: "settings"}
	reloadMethod = peer.Method[reloadRequest, outcome]{Name: "reload", Timeout: callTimeout}
	levelMethod  = peer.Method[levelRequest, outcome]{Name: "log-level", Timeout: callTimeout}
)

type reloadRequest struct {
	DryRun bool   `json:"dry_run"`
	By     string `json:"by"`
	audit.Caller
}

type levelRequest struct {
	Change api.LogLevelChange `json:"change"`
	By     string             `json:"by"`
	audit.Caller
}

// outcome is a node's response to a change.
type outcome struct {
	Reloaded api.Reloaded `json:"reloaded,omitzero"`
	Error    string       `json:"error,omitempty"`
}

func (s *Service) members() []uint64 {
	return slices.Compact(slices.Sorted(slices.Values(append(s.o.Groups.Members(), s.o.Groups.Self()))))
}

func (s *Service) chosen(c api.NodeChoice) ([]uint64, error) {
	members := s.members()
	if c.Local {
		c.Nodes = append(c.Nodes, s.o.Groups.Self())
	}
	if len(c.Nodes) == 0 {
		return members, nil
	}
	for _, id := range c.Nodes {
		if !slices.Contains(members, id) {
			return nil, fmt.Errorf("node %d is not a member: the members are %v", id, members)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(c.Nodes))), nil
}

// All returns the settings of every member, or the reason why they are not known.
func (s *Service) All(ctx context.Context) (all []api.NodeSettings) {
	ids := s.members()
	rows, failed := showMethod.CallAll(ctx, s.o.Groups.Peers(), ids, peer.None{})
	for _, id := range ids {
		if err := failed[id]; err != nil {
			rows[id] = api.NodeSettings{Node: api.NodeName(id), Error: err.Error()}
		}
		all = append(all, rows[id])
	}
	return all
}

// Reload makes nodes read their settings files again. The error has a line for each fault, and is
// an api.Unavailable if a node does not answer.
func (s *Service) Reload(ctx context.Context, r api.Reload, by string) ([]api.Reloaded, error) {
	ids, err := s.chosen(r.NodeChoice)
	if err != nil {
		return nil, err
	}
	q := reloadRequest{DryRun: true, By: by, Caller: audit.CallerOf(ctx)}
	results, err := callAll(ctx, s, reloadMethod, ids, q)
	if err != nil {
		return nil, fmt.Errorf("%w\nnothing has changed", err)
	}
	if r.DryRun {
		return results, nil
	}
	q.DryRun = false
	results, err = callAll(context.WithoutCancel(ctx), s, reloadMethod, ids, q)
	return results, partly(results, err)
}

// SetLogLevel changes the log level of the chosen nodes that answer. The error names the others.
func (s *Service) SetLogLevel(ctx context.Context, c api.LogLevelChange, by string) error {
	ids, err := s.chosen(c.NodeChoice)
	if err := errors.Join(err, logs.Check(c)); err != nil {
		return err
	}
	c.NodeChoice = api.NodeChoice{}
	c.Components = slices.Compact(slices.Sorted(slices.Values(c.Components)))
	return partly(callAll(ctx, s, levelMethod, ids, levelRequest{c, by, audit.CallerOf(ctx)}))
}

// callAll returns the results of the nodes that succeed, and the errors of the others.
func callAll[Q any](ctx context.Context, s *Service, m peer.Method[Q, outcome], ids []uint64, q Q) (results []api.Reloaded, _ error) {
	var faults []error
	outcomes, failed := m.CallAll(ctx, s.o.Groups.Peers(), ids, q)
	for _, id := range ids {
		switch o := outcomes[id]; {
		case failed[id] != nil:
			faults = append(faults, api.Unavailable{
				Err: fmt.Errorf("%w: try again later, or choose the other nodes with --node", failed[id]),
			})
		case o.Error != "":
			for line := range strings.SplitSeq(o.Error, "\n") {
				faults = append(faults, fmt.Errorf("%s: %s", api.NodeName(id), line))
			}
		default:
			o.Reloaded.Node = api.NodeName(id)
			results = append(results, o.Reloaded)
		}
	}
	return results, errors.Join(faults...)
}

// partly adds the nodes that have changed to the error of the others.
func partly(changed []api.Reloaded, err error) error {
	if err == nil {
		return nil
	}
	for _, r := range changed {
		err = fmt.Errorf("%w\n%s: the change is in force", err, r.Node)
	}
	return err
}
