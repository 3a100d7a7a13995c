package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/relocate"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/vhosts"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/rates"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// VhostNames returns the sorted names of all vhosts.
func (c *Cluster) VhostNames() []string { return slices.Sorted(slices.Values(c.accounts.VhostNames())) }

// HasVhost reports whether a vhost exists.
func (c *Cluster) HasVhost(name string) bool {
	_, ok := c.accounts.Vhost(name)
	return ok
}

// Vhosts lists the vhosts. One is stopped if any of its groups does not answer.
func (c *Cluster) Vhosts() []api.Vhost { return c.VhostsNamed(c.VhostNames()...) }

// VhostsNamed returns the rows of those vhosts that exist.
func (c *Cluster) VhostsNamed(names ...string) []api.Vhost {
	inside := make(map[string]totals, len(names))
	answers := make(map[string]int, len(names))
	for _, x := range c.totalsOf(names, totalsRequest{Each: true}) {
		sum := inside[x.ID]
		sum.add(&x)
		inside[x.ID] = sum
		answers[x.ID] = answers[x.ID] + 1
	}
	rows := make([]api.Vhost, 0, len(names))
	for _, name := range names {
		if v, ok := c.accounts.Vhost(name); ok {
			rows = append(rows, c.vhostRow(v, inside[v.ID], answers[v.ID] == len(v.Groups())))
		}
	}
	return rows
}

func (c *Cluster) vhostRow(v core.RegisteredVhost, held totals, serves bool) api.Vhost {
	about := api.VhostMetadata{
		Protected:        v.Protected,
		Description:      v.Description,
		Tags:             v.Tags,
		DefaultQueueType: cmp.Or(v.QueueType, "classic"),
	}
	restoring := false
	if !serves && mayBeRestoring(v) {
		incomplete, err := c.restoring(v)
		restoring = incomplete
		serves = !incomplete && err == nil // the restore may have ended after the totals were read
	}
	state := "running"
	serves = serves && relocate.MissingGroups(v) == nil
	if !serves || slices.ContainsFunc(v.Groups(), func(group uint64) bool { return c.leaderName(group) == "" }) {
		state = "stopped"
	}
	ready, unacknowledged := held.messages()
	now := time.Now()
	row := api.Vhost{
		Name:                   v.Name,
		ID:                     v.ID,
		Group:                  v.Group,
		Class:                  string(c.o.Mover.Class(v.Group)),
		Tracing:                v.Tracing,
		VhostMetadata:          about,
		Metadata:               about,
		ClusterState:           map[string]string{c.Name(): state},
		Fragments:              v.Fragments.Len(),
		Groups:                 v.Fragments.Groups(),
		RetainedMessages:       held.Retained,
		RetainedBytes:          held.RetainedBytes,
		StoredBytes:            held.StoredBytes,
		Limits:                 held.Limits,
		Waiting:                held.Waiting,
		Restoring:              restoring,
		Move:                   relocate.Describe(v),
		Messages:               ready + unacknowledged,
		MessagesReady:          ready,
		MessagesUnacknowledged: unacknowledged,
		MessageStats:           held.messageStats(now, api.Range{}),
	}
	row.MessagesDetails, row.MessagesReadyDetails, row.MessagesUnacknowledgedDetails = rates.TotalDetails(now, api.Range{}, held.Depths)
	return row
}

// descriptionBytesMax limits a vhost's description.
const descriptionBytesMax = 1024

// PutVhost creates a vhost or updates its metadata, and reports whether it is new. It returns once
// the system group and the vhost's data groups have applied the change.
func (c *Cluster) PutVhost(ctx context.Context, by, name string, v api.NewVhost) (created bool, err error) {
	return c.putVhost(ctx, by, accounts.LocalCaller(ctx, by), name, v, false)
}

// putVhost implements PutVhost. owner, unless it is "", gets all permissions in a new vhost. If
// grow is set, it adds the groups that the vhost's fragments need.
func (c *Cluster) putVhost(ctx context.Context, by, owner, name string, v api.NewVhost, grow bool) (created bool, err error) {
	cmd := entry.VhostPut{ID: uuid.NewString(), Name: name, Groups: uint64(len(c.groups.Data())), Owner: owner}
	now, exists := c.accounts.Vhost(name)
	if err := errors.Join(accounts.CheckName("vhost name", name), describe(&cmd, now, v)); err != nil {
		return false, err
	}
	if err := c.checkRestored(now); err != nil {
		return false, err
	}
	if !exists && cmd.QueueType == "" {
		cmd.QueueType = c.cfg.NewVhostQueueType()
	}
	var put entry.Command = &cmd
	if !exists {
		if put, err = c.placeVhost(ctx, &cmd, v, grow); err != nil {
			return false, err
		}
	}
	e, err := c.accounts.Propose(ctx, func(request uint64) entry.Command {
		if x, ok := put.(*entry.FragmentedPut); ok {
			x.Request = request
		}
		cmd.Request = request
		return put
	})
	if err != nil {
		return false, err
	}
	there, ok := c.accounts.Vhost(name)
	if !ok {
		return false, api.Conflict{Err: fmt.Errorf("vhost '%s' was deleted meanwhile", name)}
	}
	if _, err := fragmentCount(there, v); err != nil { // another request has created it meanwhile
		return false, err
	}
	c.scoped(ctx).audit.Keep(audit.Event{Event: "vhost_put", By: by, Vhost: name, Text: "id: " + there.ID})
	if v.Protected != nil {
		if err := c.ProtectVhost(ctx, by, name, *v.Protected); err != nil {
			return false, err
		}
	}
	if err := c.setTracing(ctx, by, there, v); err != nil {
		return false, err
	}
	c.reportVhost(by, owner, name, e.Count > 0)
	if may, err := c.mayUpdateInGroups(ctx, there); !may {
		return false, err // a background task updates the groups once they have the vhost
	}
	return e.Count > 0, c.updateInGroups(ctx, there)
}

// updateInGroups returns once a vhost's data groups have it as it is registered.
func (c *Cluster) updateInGroups(ctx context.Context, v core.RegisteredVhost) error {
	return c.controlFragments(ctx, v, vhosts.Create(v), func(c *Cluster) bool {
		return askGroup(c, v, vhostByID, v.ID).Value == vhosts.Held(v) || !c.stillRegistered(v)
	})
}

// placeVhost returns the command that registers a new vhost in its groups.
func (c *Cluster) placeVhost(ctx context.Context, cmd *entry.VhostPut, v api.NewVhost, grow bool) (entry.Command, error) {
	if n, _ := fragmentCount(core.RegisteredVhost{}, v); n > 0 { // describe has checked it
		list, err := c.placeFragments(ctx, cmd.Name, n, grow)
		if err != nil {
			return nil, err
		}
		cmd.Group = list.Groups()[0]
		return &entry.FragmentedPut{VhostPut: *cmd, Fragments: list}, nil
	}
	ids, err := c.groupsFor(ctx, cmd.Name)
	if len(ids) > 0 {
		cmd.Group = ids[0]
	}
	return cmd, err
}

// reportVhost publishes the events for a created or changed vhost, and for the permissions of a new
// vhost's owner.
func (c *Cluster) reportVhost(by, owner, name string, created bool) {
	events := c.o.Events
	if v, ok := c.accounts.Vhost(name); ok {
		events.Vhost(by, v, created)
	}
	if created && c.accounts.MayEnter(owner, name) {
		events.Changed(by, &entry.PermissionSet{User: owner, Vhost: name, Configure: ".*", Write: ".*", Read: ".*"})
	}
}

// stillRegistered reports whether the vhost v still exists unchanged.
func (c *Cluster) stillRegistered(v core.RegisteredVhost) bool {
	now, ok := c.accounts.Vhost(v.Name)
	return ok && vhosts.Held(now) == vhosts.Held(v)
}

// describe validates the metadata in v and copies it to cmd. Omitted fields keep their values from
// now, the vhost's current record.
func describe(cmd *entry.VhostPut, now core.RegisteredVhost, v api.NewVhost) error {
	cmd.Description = now.Description
	cmd.Tags = strings.Join(now.Tags, ",")
	cmd.QueueType = now.QueueType
	if v.Description != nil {
		cmd.Description = *v.Description
	}
	if v.DefaultQueueType != nil {
		cmd.QueueType = *v.DefaultQueueType
	}
	switch cmd.QueueType {
	case "", "classic", "quorum", "stream":
	case "undefined": // occurs in RabbitMQ's exports
		cmd.QueueType = ""
	default:
		return fmt.Errorf("default queue type '%s' is not supported: use classic, quorum or stream", cmd.QueueType)
	}
	if n, err := fragmentCount(now, v); err != nil {
		return err
	} else if n > 0 && cmd.QueueType == "stream" {
		return errors.New("a fragmented vhost does not support streams: use the default queue type classic or quorum")
	}
	if len(cmd.Description) > descriptionBytesMax {
		return fmt.Errorf("a description may have at most %d bytes", descriptionBytesMax)
	}
	if v.Tags == nil {
		return nil
	}
	text, err := accounts.TagsText(*v.Tags)
	cmd.Tags = text
	return err
}

// DeleteVhost deletes a vhost and its contents. It returns once the vhost is unusable; the contents
// are removed gradually afterwards.
func (c *Cluster) DeleteVhost(ctx context.Context, by, name string) error {
	v, ok := c.accounts.Vhost(name)
	if !ok {
		return noVhost(name)
	}
	e, err := c.accounts.Propose(ctx, func(request uint64) entry.Command { return &entry.VhostBury{Request: request, ID: v.ID} })
	switch {
	case err != nil:
		return err
	case e.Code == core.CodePreconditionFailed:
		return api.Precondition{Err: errors.New(e.Text)}
	case e.Kind == core.EffectRefused:
		return noVhost(name)
	}
	c.scoped(ctx).audit.Keep(audit.Event{Event: "vhost_deleted", By: by, Vhost: name, Text: "id: " + v.ID})
	c.o.Events.VhostDeleted(by, name)
	return c.deleteInGroups(ctx, v)
}

// deleteInGroups returns once the data groups have deleted a vhost that has a tombstone.
func (c *Cluster) deleteInGroups(ctx context.Context, v core.RegisteredVhost) error {
	return c.controlFragments(ctx, v, &entry.VhostDelete{ID: v.ID}, func(c *Cluster) bool { return !askGroup(c, v, vhostByID, v.ID).OK })
}

// groupsFor returns the groups of a new vhost's placement rule, the one with the fewest vhosts
// first, or nil if the system group can choose among all.
func (c *Cluster) groupsFor(ctx context.Context, vhost string) ([]uint64, error) {
	if err := c.groups.ReadOnly(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	ids, err := c.o.Mover.GroupsFor(ctx, vhost)
	if err != nil {
		return nil, api.Unavailable{Err: err}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	return c.byVhosts(ids), nil
}

// byVhosts returns groups in the order of their numbers of vhosts.
func (c *Cluster) byVhosts(ids []uint64) []uint64 {
	held := map[uint64]int{}
	for _, group := range ids {
		held[group] = c.accounts.VhostsIn(group)
	}
	return slices.SortedStableFunc(slices.Values(ids), func(a, b uint64) int { return held[a] - held[b] })
}
