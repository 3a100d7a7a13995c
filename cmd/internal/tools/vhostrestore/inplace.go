package vhostrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/core"
)

// Replaced is the present vhost, which a restore in place deletes.
type Replaced struct {
	ID       string `json:"id"`
	Messages uint64 `json:"messages"`
}

// aim finds the vhost that the restore replaces, chooses the name under which the new one is built, and has the cluster check both.
func (u *upload) aim(ctx context.Context) error {
	u.name = cmp.Or(u.o.As, u.o.Vhost)
	u.present = nil
	if u.o.As == "" {
		var v api.Vhost
		switch err := u.o.Call(ctx, http.MethodGet, adminclient.VhostPath(u.name), nil, &v); {
		case errors.As(err, new(api.NotFound)):
		case err != nil:
			return err
		case !u.o.Replace:
			return fmt.Errorf("vhost '%s' exists: add --as NEW to restore beside it, or --replace to delete it with its messages", u.name)
		default:
			u.present = &Replaced{ID: v.ID, Messages: uint64(v.Messages)}
			u.name = interimName(u.name, u.id)
		}
	}
	check := u.request()
	check.DryRun = true
	return u.o.Call(ctx, http.MethodPost, u.path(), check, nil)
}

// interimName returns the name of a restored vhost until it replaces another.
func interimName(name, id string) string {
	const kept = 200 // bytes, so that the result is a valid name
	return strings.ToValidUTF8(name[:min(len(name), kept)], "") + ".restoring-" + id[:8]
}

// request returns the fields that the check and the beginning of a restore share.
func (u *upload) request() api.NewVhostRestore {
	x := api.NewVhostRestore{ID: u.id, InPlace: u.o.As == ""}
	if u.present != nil {
		x.Replaces = u.present.ID
	}
	return x
}

// grantsOf returns the permissions in a vhost, by user.
func grantsOf(m *core.View, vhost string) (grants []api.VhostGrant) {
	created, topics := map[string]uint64{}, map[string][]api.TopicPermission{}
	for _, user := range m.Users() {
		created[user.Name] = user.Created
	}
	for _, p := range m.TopicPermissions() {
		if p.Vhost == vhost {
			topics[p.User] = append(topics[p.User], api.TopicPermission(p))
		}
	}
	for _, p := range m.Permissions() {
		if p.Vhost == vhost && !accounts.IsStandIn(p.User) {
			grants = append(grants, api.VhostGrant{Permission: api.Permission(p), Topics: topics[p.User], Created: created[p.User]})
		}
	}
	return grants
}

func usersOf(grants []api.VhostGrant) (users []string) {
	for _, g := range grants {
		users = append(users, g.User)
	}
	return users
}

// notAdmitted returns the users who have permissions in the backup's vhost, but none in the cluster's vhost of that name.
func (u *upload) notAdmitted(ctx context.Context, found *found) ([]string, error) {
	var now []api.Permission
	if err := u.o.Call(ctx, http.MethodGet, adminclient.VhostPath(u.o.Vhost)+"/permissions", nil, &now); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(usersOf(found.grants), func(user string) bool {
		return slices.ContainsFunc(now, func(p api.Permission) bool { return p.User == user })
	}), nil
}

// planInPlace adds the effects of a restore in place to its plan.
func (u *upload) planInPlace(ctx context.Context, found *found, p *Plan) (err error) {
	switch {
	case u.o.As != "":
	case u.present == nil:
		p.noteNames(usersOf(found.grants), "These users get their permissions back, unless they were deleted since")
	default:
		p.Replaces = u.present
		p.Notes = append(p.Notes, fmt.Sprintf("The present vhost is deleted with its messages (%d now), sessions, shovels and "+
			"federation upstreams, once the restored one is complete. Its permissions and its replication mode stay.", u.present.Messages))
		p.NotAdmitted, err = u.notAdmitted(ctx, found)
		p.noteNames(p.NotAdmitted, "These users have lost their permissions since, and do not get them back")
	}
	return err
}
