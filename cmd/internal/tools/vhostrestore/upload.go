package vhostrestore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/internal/transient"
)

const (
	// partBytes is the size at which a request is full. Only one is in flight, so the clients of the
	// same Raft group wait for at most this much.
	partBytes = 256 << 10
	// stallTime is how long a request is repeated, for example during an election or an alarm.
	stallTime  = 5 * time.Minute
	retryPause = time.Second
)

// upload sends the items of a restore to the cluster.
type upload struct {
	o       Options
	id      string    // of the new vhost
	name    string    // under which the new vhost is built
	present *Replaced // nil unless the new vhost replaces one

	first   uint64 // the number of items that the cluster has
	pending []byte // the next items
	ends    []int  // where each of them ends in pending
	done    bool

	messages, total uint64
}

func (u *upload) path() string { return adminclient.VhostPath(u.name) + "/restore" }

func (u *upload) show(activity string) {
	if u.o.Activity != nil {
		u.o.Activity(activity)
	}
}

// add buffers an item, after it has sent the earlier ones if the buffer is full.
func (u *upload) add(ctx context.Context, item []byte, messages int) error {
	for len(u.pending) > 0 && len(u.pending)+len(item) > partBytes {
		if err := u.send(ctx); err != nil {
			return err
		}
	}
	u.pending = append(u.pending, item...)
	u.ends = append(u.ends, len(u.pending))
	u.messages += uint64(messages)
	return nil
}

// finish sends the last items.
func (u *upload) finish(ctx context.Context) (err error) {
	for !u.done && err == nil {
		err = u.send(ctx)
	}
	return err
}

// send offers the buffered items, and keeps those that the cluster has not taken.
func (u *upload) send(ctx context.Context) error {
	u.show(fmt.Sprintf("restoring: %d of %d messages", u.messages, u.total))
	var now api.VhostRestoreProgress
	if err := u.post(ctx, u.path()+"/parts", api.VhostRestorePart{ID: u.id, First: u.first, Items: u.pending}, &now); err != nil {
		return err
	}
	if now.Done {
		now.Items = u.first + uint64(len(u.ends))
	}
	if now.Items <= u.first || now.Items > u.first+uint64(len(u.ends)) {
		return errors.New("the cluster has lost a part of the restore, as after a failover")
	}
	taken := int(now.Items - u.first)
	size := u.ends[taken-1]
	u.pending = u.pending[size:]
	u.ends = u.ends[taken:]
	for i := range u.ends {
		u.ends[i] -= size
	}
	u.first = now.Items
	u.done = now.Done
	return nil
}

// post sends a request, and repeats it while the cluster is unavailable.
func (u *upload) post(ctx context.Context, path string, request, response any) error {
	return u.call(ctx, http.MethodPost, path, request, response)
}

// setBudget gives the restored vhost the limits that the state machine does not interpret.
func (u *upload) setBudget(ctx context.Context, limits map[string]int64) (err error) {
	for name, value := range limits {
		path := "/api/vhost-limits/" + url.PathEscape(u.name) + "/" + name
		err = errors.Join(err, u.call(ctx, http.MethodPut, path, api.NewLimit{Value: &value}, nil))
	}
	return err
}

func (u *upload) call(ctx context.Context, method, path string, request, response any) error {
	for began := time.Now(); ; {
		err := u.o.Call(ctx, method, path, request, response)
		passing := errors.As(err, new(api.Unavailable)) || transient.Is(err)
		switch {
		case err != nil && ctx.Err() != nil:
			return errors.New("interrupted")
		case !passing || time.Since(began) > stallTime:
			return err
		}
		u.show("waiting for the cluster: " + err.Error())
		task.Sleep(ctx, retryPause)
	}
}
