package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// This file finds the messages that a caller selects, in one fragment after another.

// selectionTime is the time after which a search by conditions returns its partial result.
const selectionTime = 2 * time.Second

// selectionCursor is the state that a client carries from one request of a search to the next.
type selectionCursor struct {
	Home     string // the vhost's id and number of fragments
	Fragment int
	Place    core.HoldingPlace
	Matched  bool // the search has found a message
	Left     bool // the action has left a message
}

// selection is a caller's search for single messages.
type selection struct {
	cluster   *Cluster
	fragments []*Cluster
	access    *auth.Access
	request   holdingRequest
	cursor    selectionCursor
	began     time.Time
	found     map[string]bool // the handles of this request's messages
	rowsMax   int
	kept      int // the approximate bytes of the found contents
}

// selectMessages checks that a user may read the queue or exchange of a valid selection, and prepares
// the search for up to rowsMax messages.
func (c *Cluster) selectMessages(ctx context.Context, user, vhost string, x *api.MessageSelection, rowsMax int) (s *selection, err error) {
	c = c.scoped(ctx)
	s = &selection{cluster: c, fragments: c.fragments(vhost), began: time.Now(), found: map[string]bool{}, rowsMax: rowsMax}
	if s.access, err = c.selector(ctx, user, vhost, x); err != nil {
		return nil, cmp.Or(c.Err(), err)
	}
	barred := session.Barred(c.o.Reports, s.access, vhost)
	s.request = holdingRequest{
		Search: core.HoldingSearch{Vhost: vhost, Queue: x.Queue, Exchange: x.Exchange, Barred: barred},
		ID:     x.ID, CorrelationID: x.CorrelationID, Header: x.Header, RoutingKey: x.RoutingKey, To: x.To,
		Handles: slices.Compact(slices.Sorted(slices.Values(x.Handles))),
	}
	for _, handle := range s.request.Handles {
		number, ok := core.NumberOfHandle(handle)
		if !ok {
			return nil, fmt.Errorf("%.50q is not the handle of a message: take one from a listing, a dry run or a search", handle)
		}
		s.request.Search.Numbers = append(s.request.Search.Numbers, number)
	}
	slices.Sort(s.request.Search.Numbers)
	s.request.Search.Numbers = slices.Compact(s.request.Search.Numbers)
	return s, s.resume(x.After)
}

// selector returns a user's permissions, or an error if the user may not read the selection's queue or
// exchange.
func (c *Cluster) selector(ctx context.Context, user, vhost string, x *api.MessageSelection) (*auth.Access, error) {
	if x.Queue != "" {
		access, err := c.reader(ctx, user, vhost, x.Queue)
		if err != nil {
			return nil, err
		}
		return access, c.needQueue(vhost, x.Queue)
	}
	access, err := c.enter(ctx, user, vhost)
	if err != nil || x.Exchange == "" {
		return access, err
	}
	if text := access.May(auth.Read, auth.Exchange, x.Exchange); text != "" {
		return nil, api.Forbidden{Err: errors.New(text)}
	}
	return access, nil
}

// resume sets the cursor to that of an earlier response, or to the start if after is "".
func (s *selection) resume(after string) error {
	vhost := s.request.Search.Vhost
	s.cursor.Home = s.cluster.homeOf(vhost)
	err := s.cluster.readToken(vhost, "after", after, &s.cursor, &s.cursor.Home)
	s.cursor.Fragment = max(s.cursor.Fragment, 0)
	return err
}

// next returns the text with which a client continues the search, or "" if the search has ended.
func (s *selection) next() string {
	if s.ended() {
		return ""
	}
	return tokenOf(s.cursor)
}

func (s *selection) ended() bool {
	handles := len(s.request.Handles)
	return s.cursor.Fragment >= len(s.fragments) || (handles > 0 && len(s.found) == handles)
}

// stops reports whether this request must search no further. A search for handles reads few records,
// and always runs to its end.
func (s *selection) stops() bool {
	spent := len(s.found) >= s.rowsMax || s.kept >= peekBytesMax || time.Since(s.began) > selectionTime
	return s.ended() || (spent && len(s.request.Handles) == 0)
}

// inFragment continues the search to the end of the cursor's fragment, or until the request stops. It
// returns the messages that the user may see, each in the last state in which it was found.
func (s *selection) inFragment(ctx context.Context) (rows []holdingRow, err error) {
	f := s.fragments[s.cursor.Fragment]
	index := map[string]int{}
	for p, more := newPace(), true; more; more = !s.stops() && s.cursor.Place != (core.HoldingPlace{}) {
		found, err := s.ask(ctx, f, p)
		if err != nil {
			return nil, err
		}
		for _, row := range found {
			if at, again := index[row.Handle]; again {
				rows[at] = row
			} else if session.MaySeeDelayed(s.access, row.Queue, row.Exchange, row.Key) == "" {
				index[row.Handle] = len(rows)
				rows = append(rows, row)
				s.note(&row)
			}
		}
	}
	return rows, nil
}

func (s *selection) note(row *holdingRow) {
	s.found[row.Handle] = true
	s.cursor.Matched = true
	s.kept += len(row.Head) + row.encodedBytes()
	if content := row.Content.value; content != nil {
		s.kept += len(content.Payload) + len(fmt.Sprint(content.Properties))
	}
}

// ask puts one query to a fragment, and advances the cursor.
func (s *selection) ask(ctx context.Context, f *Cluster, p *pace) ([]holdingRow, error) {
	vhost := s.request.Search.Vhost
	s.request.Search.From = s.cursor.Place
	s.request.Rows = s.rowsMax - len(s.found)
	found := askPaced(f, p, vhost, holdingsAt, s.request)
	switch err := cmp.Or(f.Err(), ctx.Err()); {
	case err != nil:
		return nil, err
	case found.Refusal != "":
		return nil, api.Forbidden{Err: errors.New(found.Refusal)}
	case !found.OK:
		return nil, api.Unavailable{Err: fmt.Errorf("vhost '%s' or the queue is being created, moved or deleted: try again", vhost)}
	case found.Next.Ended:
		s.cursor.Fragment++
		s.cursor.Place = core.HoldingPlace{}
	default:
		s.cursor.Place = found.Next
	}
	return found.Rows, nil
}

// awaitStandby returns once a synchronous standby has the present state of a fragment.
func (s *selection) awaitStandby(f *Cluster) error {
	home, _ := f.o.Node.VhostHome(s.request.Search.Vhost)
	return f.awaitStandby(home.Group, s.request.Search.Vhost)
}

// missingExchange returns an error if a whole search has found nothing at an exchange that does not
// exist. Delayed messages outlast their exchange, so only then is its name a mistake.
func (s *selection) missingExchange() error {
	x := &s.request.Search
	if !s.ended() || s.cursor.Matched || x.Exchange == "" || s.cluster.hasExchange(x.Vhost, x.Exchange) {
		return nil
	}
	return api.NotFound{Err: fmt.Errorf("no exchange '%s' in vhost '%s'", x.Exchange, x.Vhost)}
}

// DelayedMessages lists up to count delayed messages that the user may see, in the order in which their
// delays began. It may stop early, and then sets Next in the result.
func (c *Cluster) DelayedMessages(ctx context.Context, user, vhost string, x api.MessageSelection, count int) (api.DelayedPage, error) {
	page := api.DelayedPage{Messages: []api.DelayedMessage{}}
	if err := x.Check(); err != nil {
		return page, err
	}
	s, err := c.selectMessages(ctx, user, vhost, &x, count)
	if err != nil {
		return page, err
	}
	s.request.Search.Delayed = true
	s.request.Content = true
	s.request.Encoded = x.Encoded
	if x.Encoded && !c.accounts.Tagged(ctx, user, "administrator") {
		return page, api.Forbidden{Err: errors.New("only an administrator may read encoded messages, because they have their BCC keys")}
	}
	for more := !s.ended(); more; more = !s.stops() {
		f := s.fragments[s.cursor.Fragment]
		rows, err := s.inFragment(ctx)
		if len(rows) > 0 {
			err = s.awaitStandby(f)
		}
		if err != nil {
			return page, err
		}
		for _, row := range rows {
			m := api.DelayedMessage{HeldMessage: row.HeldMessage, Message: *row.Content.value, Encoded: row.Encoded}
			page.Messages = append(page.Messages, m)
		}
	}
	page.Next = s.next()
	return page, s.missingExchange()
}
