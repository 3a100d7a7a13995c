package upgrade

import (
	"context"
	"errors"
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// hasLevel4 reports whether the release has feature level 4: MQTT, moves of vhosts, the durability
// class "confirmed", deduplication by a header and automatic backups.
func (r Release) hasLevel4() bool { return r.hasLevel3() && r.Version != "0.3.0" }

const decadeSeconds = uint32(decade / 1000)

// level4Args let MQTT sessions and unacknowledged deliveries last until a later version opens them.
var level4Args = []string{
	"--mqtt-session-expiry-max", fmt.Sprint(decadeSeconds), "--consumer-timeout-seconds", fmt.Sprint(decadeSeconds),
}

// The vhosts of feature level 4. The first two get the same state, and the second then moves.
const (
	unmoved   = "unmoved"
	moved     = "moved"
	confirmed = "confirmed"
)

var level4Settings = []request{
	{"PUT", "global-parameters/placement", `{"value":{` + classRules + `,"confirmed":{"vhosts":"^confirmed$","sync":"confirmed"}}}`},
	{"PUT", "vhosts/" + confirmed, `{}`},
	{"PUT", "vhosts/" + unmoved, `{}`},
	{"PUT", "vhosts/" + moved, `{}`},
}

// addVhosts adds the vhosts with the state of feature level 4 and later. Some MQTT connections stay
// open until the test ends.
func (r Release) addVhosts(t testing.TB, n *harness.Node) error {
	if err := sendAll(n, level4Settings...); err != nil {
		return err
	}
	if err := inVhost(n, confirmed, leaveOneOfTwo); err != nil {
		return err
	}
	for _, vhost := range []string{unmoved, moved} {
		err := errors.Join(addDeduplication(n, vhost), addDevices(t, n, vhost))
		if err == nil && r.hasLevel5() {
			err = r.addLevel5(t, n, vhost)
		}
		if err == nil && r.hasLevel6() {
			err = addLevel6(n, vhost)
		}
		if err != nil {
			return err
		}
	}
	if err := errors.Join(moveVhost(t.Context(), n), addBackupPlan(t, n)); err != nil || !r.hasLevel5() {
		return err
	}
	if err := r.restoreVhost(t, n); err != nil || !r.hasLevel6() {
		return err
	}
	if err := addBookmark(n); err != nil || !r.hasLevel7() {
		return err
	}
	return errors.Join(addReplicationMode(n), addExactSessions(t, n))
}

// useLevel4 reads the state of feature level 4.
func useLevel4(ctx context.Context, n *harness.Node, tell func(string, ...any)) error {
	for _, vhost := range []string{unmoved, moved} {
		if err := errors.Join(useDeduplication(n, vhost, tell), useDevices(n, vhost, tell)); err != nil {
			return err
		}
	}
	v, err := placeOfMoved(ctx, n)
	if err != nil {
		return err
	}
	tell("vhost %s: in group %d, after a move from %d to %v that is %s", moved, v.Group, v.Move.From, v.Move.To, v.Move.Step)
	return errors.Join(tellWork(n, confirmed, tell), tellBackupPlan(ctx, n, tell))
}

// leaveOneOfTwo publishes two messages and takes the first. The class "confirmed" stores that
// delivery in a relaxed entry.
func leaveOneOfTwo(ch *amqp.Channel) error {
	if err := addWork(ch, confirmed, 2); err != nil {
		return err
	}
	_, err := awaitMessage(ch, "work")
	return err
}

// place is a vhost's group and its last move.
type place struct {
	Group uint64
	Move  struct {
		Step string
		From uint64
		To   []uint64
	}
}

func placeOfMoved(ctx context.Context, n *harness.Node) (v place, err error) {
	if err := n.Get(ctx, "/api/vhosts/"+moved, &v); err != nil {
		return v, err
	}
	err = n.Get(ctx, "/api/vhosts/"+moved+"/move", &v.Move)
	return v, err
}

// moveVhost moves a vhost to the other one of the first two data groups.
func moveVhost(ctx context.Context, n *harness.Node) error {
	var before place
	if err := n.Get(ctx, "/api/vhosts/"+moved, &before); err != nil {
		return err
	}
	body := fmt.Sprintf(`{"to_group":%d}`, before.Group%dataGroups+1)
	if err := sendAll(n, request{"POST", "vhosts/" + moved + "/move", body}); err != nil {
		return err
	}
	return harness.Await(harness.Timeout, func(ctx context.Context) error {
		v, err := placeOfMoved(ctx, n)
		if err == nil && v.Move.Step != "done" {
			return fmt.Errorf("the move of vhost %s is %s", moved, v.Move.Step)
		}
		return err
	})
}
