package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func vhostMovePath(name string) string { return "/api/vhosts/" + name + "/move" }

// MoveVhost is the operation that moves a vhost if the cluster agrees, and sometimes cancels that.
func MoveVhost(w *World, random *rand.Rand) (end func()) {
	name := Pick(random, w.Sites[0].vhosts)
	var v api.Vhost
	if w.Operator.Get(Pick(random, primaryNodes(w)), "/api/vhosts/"+name, &v) != nil {
		return nothing
	}
	move := api.NewVhostMove{ToGroup: v.Group%2 + 1}
	for _, clients := range w.workloads {
		if t, ok := clients.(*Traffic); ok && t.vhost.Name == name && name == "plain" && random.IntN(3) == 0 {
			move, t.vhost.Fragments = api.NewVhostMove{Fragments: 2}, 2
		}
	}
	w.vhostsMove = true
	commands := []command{once(request(http.MethodPost, vhostMovePath(name), move))}
	if after := Between(random, 0, 6*time.Second); after < 1500*time.Millisecond {
		commands = append(commands, once(func(at *Node) error {
			time.Sleep(after)
			return request(http.MethodDelete, vhostMovePath(name), nil)(at)
		}))
	}
	return operate(w, random, fmt.Sprintf("move /%s: %+v", name, move), primaryNodes(w), commands...)
}

// SlowlyMoveVhost moves a vhost over a slow network, so that the next fault falls between two steps
// of the move.
func SlowlyMoveVhost(w *World, random *rand.Rand) (end func()) {
	for _, s := range w.Sites {
		setDelayWithin(s, 20*time.Millisecond)
	}
	end = MoveVhost(w, random)
	time.Sleep(Between(random, 0, 3*time.Second))
	for _, s := range w.Sites {
		setDelayWithin(s, localDelay)
	}
	return inTurn(Pick(random, []Fault{KillNode, PowerOffNode, IsolateNode, LoseSite}[:2+len(w.Sites)])(w, random), end)
}

// vhostMovesEnded is the check that no vhost is still moving, and that a move has failed only if a
// group had no quorum or the standby was unavailable.
func vhostMovesEnded(w *World) error { return w.movesEnded() }

// movesEnded is vhostMovesEnded with further causes for which a move may have failed.
func (w *World) movesEnded(causes ...string) error {
	causes = append(causes, "quorum", "standby")
	var vhosts []api.Vhost
	err := w.Operator.Get(primaryNodes(w)[0], "/api/vhosts", &vhosts)
	for _, v := range vhosts {
		failed := v.Move != nil && v.Move.Step == api.VhostMoveFailed
		names := func(cause string) bool { return strings.Contains(v.Move.Reason, cause) }
		if v.Move.Running() || (failed && !slices.ContainsFunc(causes, names)) {
			return fmt.Errorf("/%s has the move %+v", v.Name, v.Move)
		}
	}
	return err
}
