package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// retainedDeletionTime is the time after which a request returns its partial result.
const retainedDeletionTime = 2 * time.Second

// retainedDeletion is the state of one DeleteRetained request.
type retainedDeletion struct {
	*retainedSearch
	session    *adminSession // nil in a dry run, which only counts
	unanswered int           // deletions that were submitted, and whose result is unknown
	scope      scope         // of the messages' versions
	out        api.RetainedDeletion
}

// DeleteRetained deletes the selected retained messages; with dry it only counts them. It may stop
// early, and then sets Next in the result. A dry run adds its messages to the preview, and a deletion keeps to that.
func (c *Cluster) DeleteRetained(ctx context.Context, user, vhost string, x api.RetainedSelection, dry bool) (api.RetainedDeletion, error) {
	s, err := c.searchRetained(ctx, user, vhost, x)
	if err == nil && (dry || x.Topic == "") { // like an empty publish, the deletion of one topic needs no read permission
		err = s.mayList()
	}
	if err != nil {
		return api.RetainedDeletion{}, err
	}
	d := &retainedDeletion{retainedSearch: s}
	if d.scope, err = c.scopeOf(vhost, x.Preview); err != nil {
		return d.out, err
	}
	if dry && d.scope.Seen == nil {
		d.scope.Seen = map[uint64][2]uint64{}
	}
	if !dry {
		if err := d.open(ctx, user); err != nil {
			return d.out, err
		}
		defer d.session.End()
		if d.out.Total, err = c.countToward(ctx, d.session, vhost, d.scope.Action, false); err != nil {
			return d.out, err
		}
	}
	if x.Topic != "" {
		err = d.deleteTopic(ctx)
	} else {
		err = d.deleteMatches(ctx)
	}
	d.out.Total += d.out.Messages
	d.out.Preview = tokenOf(d.scope)
	if dry || d.out.Messages+d.unanswered == 0 {
		return d.out, err
	}
	d.audit(user)
	if err != nil {
		err = fmt.Errorf("at least %d retained messages were deleted; it is safe to retry: %w", d.out.Messages, err)
	}
	return d.out, err
}

// open opens the session through which the deletions pass the permission checks of all protocols.
func (d *retainedDeletion) open(ctx context.Context, user string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	d.session, err = d.cluster.adminSession(ctx, user, d.Search.Vhost)
	return err
}

// deleteTopic deletes the message of the search's only topic.
func (d *retainedDeletion) deleteTopic(ctx context.Context) error {
	row, err := d.only(ctx)
	if err != nil {
		return err
	}
	if d.session == nil {
		if text := session.MayDeleteRetained(d.access, d.Search.Exchange, d.Search.Filter); text != "" {
			return api.Forbidden{Err: errors.New(text)}
		}
		if row == nil {
			return d.notFound()
		}
	}
	if row == nil { // the session must still refuse a forbidden topic, or the status would reveal whether it exists
		row = &retainedRow{}
		row.Topic = d.Search.Filter
	}
	if err := d.delete(ctx, []retainedRow{*row}); err != nil || row.Version != 0 {
		return err
	}
	return d.notFound()
}

// deleteMatches deletes the messages that the search finds and the user may delete, until the
// request's time is up.
func (d *retainedDeletion) deleteMatches(ctx context.Context) error {
	began := time.Now()
	d.Rows = rowsAtOnce
	for rows, err := range d.portions(ctx) {
		if err != nil {
			return err
		}
		var permitted []retainedRow
		for i := 0; i < len(rows) && d.out.Next == ""; i++ {
			if text := session.MayDeleteRetained(d.access, d.Search.Exchange, rows[i].Topic); text == "" {
				permitted = append(permitted, rows[i])
			} else {
				d.out.Forbidden++
				d.out.Why = cmp.Or(d.out.Why, text)
			}
			if time.Since(began) > retainedDeletionTime {
				d.out.Next = rows[i].cursor()
			}
		}
		if err := d.delete(ctx, permitted); err != nil || d.out.Next != "" {
			return err
		}
	}
	return nil
}

// delete submits one command for each row, and counts the messages that they have deleted.
func (d *retainedDeletion) delete(ctx context.Context, rows []retainedRow) error {
	if d.session == nil {
		for i := range rows {
			d.scope.add(rows[i].Version)
			d.count(&rows[i])
		}
		return nil
	}
	rows = slices.DeleteFunc(rows, func(row retainedRow) bool { return !d.scope.has(row.Version) })
	for _, row := range rows {
		d.session.Do(&entry.RetainedDelete{Ref: adminRef(), Exchange: d.Search.Exchange, Topic: row.Topic, Version: row.Version})
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	for i := range rows {
		e, err := d.session.answer(ctx)
		if errors.As(err, new(api.Unavailable)) {
			d.unanswered = len(rows) - i
		}
		if err != nil {
			return err
		}
		if e.Messages > 0 {
			d.count(&rows[i])
		}
	}
	return nil
}

func (d *retainedDeletion) count(row *retainedRow) {
	d.out.Messages++
	d.out.PayloadBytes += row.Body
}

func (d *retainedDeletion) audit(user string) {
	text := fmt.Sprintf("%d of exchange %.255q", d.out.Messages, d.Search.Exchange)
	if d.Search.Filter != "" {
		text += fmt.Sprintf(" that match %.255q", d.Search.Filter)
	}
	if d.unanswered > 0 {
		text += fmt.Sprintf(", and possibly %d more", d.unanswered)
	}
	d.cluster.audit.Keep(audit.Event{Event: "retained_messages_deleted", By: user, Vhost: d.Search.Vhost, Text: text})
}
