package management

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A bulk action is bound to its preview by a token, which the client carries from the dry run to each request of the
// action, at any node. The token bounds the numbers of the messages, and a vhost gives every later arrival a higher one.
// The vhost's tallies (entry.Tally) count what all those requests have done.

// scope is the content of such a token.
type scope struct {
	Home   string
	Action uint64
	Until  []uint64 // the newest message of each fragment when the action began
	// Seen has the lowest and highest number that the dry run has counted in each series, or is nil if it has not counted
	// all. The lowest excludes the older messages that consumers held then, and return later.
	Seen map[uint64][2]uint64
}

// seriesShift leaves the bits that tell apart the series of numbers: each fragment has one for its own messages, and one
// for those that it has pulled.
const seriesShift = 46

// scopeOf decodes a token, or returns a new scope if the token is "".
func (c *Cluster) scopeOf(vhost, token string) (s scope, err error) {
	s = scope{Home: c.homeOf(vhost), Action: rand.Uint64()}
	return s, c.readToken(vhost, "preview", token, &s, &s.Home)
}

func (s *scope) add(number uint64) {
	span, there := s.Seen[number>>seriesShift]
	if !there {
		span[0] = number
	}
	s.Seen[number>>seriesShift] = [2]uint64{min(span[0], number), max(span[1], number)}
}

func (s *scope) has(number uint64) bool {
	span := s.Seen[number>>seriesShift]
	return s.Seen == nil || (span[0] <= number && number <= span[1])
}

// homeOf returns a text that changes when a vhost's numbers may come to mean other messages.
func (c *Cluster) homeOf(vhost string) string {
	v, _ := c.accounts.Vhost(vhost)
	return fmt.Sprint(v.ID, "/", max(v.Fragments.Len(), 1))
}

func tokenOf(content any) string {
	text, _ := json.Marshal(content) // strings and numbers always encode
	return base64.RawURLEncoding.EncodeToString(text)
}

// readToken decodes the token in a request's field, unless it is "". home is the content's result of homeOf.
func (c *Cluster) readToken(vhost, field, token string, content any, home *string) error {
	if token == "" {
		return nil
	}
	*home = ""
	text, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || json.Unmarshal(text, content) != nil {
		return fmt.Errorf("%s must be the value from an earlier response", field)
	}
	if *home != c.homeOf(vhost) {
		return api.Conflict{Err: errors.New("the vhost was replaced or split since the previous request: begin again")}
	}
	return nil
}

// countToward makes the later commands of a session count toward an action, and returns the action's count so far. That is 0
// until an upgrade is finalized.
func (c *Cluster) countToward(ctx context.Context, t *adminSession, vhost string, action uint64, purges bool) (int, error) {
	if !c.hasFeature(vhost, feature.Tallies) {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	e, err := t.do(ctx, &entry.Tally{Ref: adminRef(), Action: action, Purges: purges})
	return int(e.Count), err
}

// hasFeature reports whether the group of a vhost, or of c's fragment of it, has a feature.
func (c *Cluster) hasFeature(vhost string, gate feature.Gate) bool {
	home, _ := c.accounts.Vhost(vhost)
	return gate.In(c.groups.Level(c.groupOf(home.Group)))
}
