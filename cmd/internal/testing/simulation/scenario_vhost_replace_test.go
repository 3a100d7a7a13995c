package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/vhostrestore"
)

const (
	userWithoutLogin = `{"password_hash":"","tags":""}`
	mayReadOrders    = `{"configure":"","write":"","read":"^orders$"}`
)

// backedUpShop backs up the vhost "shop", in which three users may read. It then stores one message more, and returns the restore to the
// moment before that.
func backedUpShop(s *Site) (scriptedClient, vhostRestore) {
	n, c := s.contact(), storeBulky(s)
	for _, name := range []string{"app", "former", "gone"} {
		n.mustSubmit(http.MethodPut, "/api/users/"+name, userWithoutLogin)
		n.mustSubmit(http.MethodPut, "/api/permissions/shop/"+name, mayReadOrders)
	}
	n.mustSubmit(http.MethodPut, "/api/topic-permissions/shop/app", `{"exchange":"amq.topic","write":"","read":"^own$"}`)
	addBackupStore(n.world).setAt(n)
	restore := vhostRestore{vhost: "shop", at: n.awaitRecoveryPoint(), via: viaNode(n), replace: true}
	c.store("orders", "later")
	return c, restore
}

// checkAdmitted checks who has permissions in the vhost "shop".
func (n *Node) checkAdmitted(want ...string) {
	var users []string
	for _, p := range mustGet[[]api.Permission](n, "/api/vhosts/shop/permissions") {
		users = append(users, p.User)
	}
	slices.Sort(want)
	if !slices.Equal(users, want) {
		n.world.Errorf("%v have permissions, want %v", users, want)
	}
	n.awaitText("/api/topic-permissions/shop/app", "^own$")
	n.awaitText("/api/permissions/shop/app", "^orders$")
}

// checkUnreplaced checks that the vhost "shop" has kept its later message.
func (n *Node) checkUnreplaced() {
	n.awaitText("/api/queues/shop/orders", fmt.Sprintf(`"messages_ready":%d,`, bulkyMessages+1))
	n.openClient("shop").store("orders", "it serves")
}

// beforeRequest returns a vhostRestore.via that calls f before each request whose path has a suffix.
func beforeRequest(suffix string, n *Node, f func() error) func(string) (*Node, error) {
	return func(path string) (*Node, error) {
		if strings.HasSuffix(path, suffix) {
			return n, f()
		}
		return n, nil
	}
}

func TestAVhostIsReplacedFromTheClustersOwnBackups(t *testing.T) {
	runCases(t, map[string]int{"one group": 1, "several groups": 3}, func(w *World, groups int) {
		site := startSiteOfGroups(w, 3, groups)
		c, restore := backedUpShop(site)
		n := site.contact()
		n.mustSubmit(http.MethodDelete, "/api/permissions/shop/former", "")
		var turn atomic.Int64 // the restore reads several files at once

		restore.via = func(string) (*Node, error) { // as behind a load balancer
			return site.Nodes[int(turn.Add(1))%len(site.Nodes)], nil
		}
		restore.replace = false
		restore.mustFail(w, "--replace")
		restore.replace = true
		n.mustSubmit(http.MethodPost, "/api/vhosts/shop/deletion/protection", "")
		restore.mustFail(w, "protected from deletion")
		n.mustSubmit(http.MethodDelete, "/api/vhosts/shop/deletion/protection", "")
		notes := restore.mustRun(w)
		if !strings.Contains(notes, "its messages (9 now)") || !strings.Contains(notes, "do not get them back: former.") {
			w.Errorf("the notes are:\n%s", notes)
		}
		time.Sleep(replyTime)
		if !c.IsClosed() {
			w.Errorf("a client of the replaced vhost is still connected")
		}
		n.checkAdmitted("app", "gone", user)
		n.checkBulky("shop")
		if list := mustGet[[]api.Vhost](n, "/api/vhosts"); len(list) != 2 {
			w.Errorf("the vhosts are %+v", list)
		}
		w.Check(EqualReplicas, Healthy)
	})
}

func TestADeletedVhostReturnsWithThePermissionsOfTheSameUsers(t *testing.T) {
	Run(t, 1, func(w *World) {
		site := startSiteOfGroups(w, 1, 1)
		_, restore := backedUpShop(site)
		n := site.contact()
		for _, path := range []string{"/api/vhosts/shop", "/api/users/former", "/api/users/gone"} {
			n.mustSubmit(http.MethodDelete, path, "")
		}
		n.mustSubmit(http.MethodPut, "/api/users/former", userWithoutLogin)
		restore.replace = false
		plan, err := restore.run(w.t.Context(), w)
		w.Must("restore the vhost", err)
		if !slices.Equal(plan.NotAdmitted, []string{"former", "gone"}) {
			w.Errorf("the restore says that %v are not admitted", plan.NotAdmitted)
		}
		n.checkAdmitted("app", user)
		n.checkBulky("shop")
	})
}

func TestAFailedRestoreInPlaceLeavesThePresentVhost(t *testing.T) {
	cases := map[string]string{"declined": "", "killed halfway": "/parts", "killed at the end": "/replace"}
	runCases(t, cases, func(w *World, killedAt string) {
		site := startSiteOfGroups(w, 1, 1)
		_, restore := backedUpShop(site)
		n, ended := site.contact(), errors.New("ended")
		present := mustGet[api.Vhost](n, "/api/vhosts/shop").ID
		switch killedAt {
		case "":
			restore.planned = func(*vhostrestore.Plan) error { return ended }
		case "/parts":
			restore.via = beforePart(n, func() error { return ended })
		default:
			restore.via = beforeRequest(killedAt, n, func() error { return ended })
		}
		restore.mustFail(w, "ended")
		for _, v := range mustGet[[]api.Vhost](n, "/api/vhosts") {
			if v.Restoring {
				request := fmt.Sprintf(`{"id":%q,"replaces":%q}`, v.ID, present)
				n.mustRefuse(http.MethodPost, "/api/vhosts/shop/restore/replace", request, "incomplete")
			}
		}
		n.checkUnreplaced()
		n.checkAdmitted("app", "former", "gone", user)
	})
}

func TestAConfirmationReplacesNoLaterVhostOfTheSameName(t *testing.T) {
	Run(t, 1, func(w *World) {
		site := startSiteOfGroups(w, 1, 1)
		_, restore := backedUpShop(site)
		n := site.contact()
		restore.via = beforeRequest("/replace", n, func() error {
			n.mustSubmit(http.MethodDelete, "/api/vhosts/shop", "")
			storeBulky(site).store("orders", "later")
			return nil
		})
		restore.mustFail(w, "deleted meanwhile")
		n.checkUnreplaced()
	})
}

// Only the present vhost has synchronous replication, by a policy that matches only its final name.
func TestAVhostIsReplacedOnlyOnceTheStandbyHasTheRestoredOne(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		n := p.primary.contact()
		_, restore := backedUpShop(p.primary)
		n.mustSubmit(http.MethodPut, "/api/operator-policies/shop/async",
			`{"pattern":"^shop$","apply-to":"vhost","definition":{"link-confirm":"async"}}`)
		restore.at = n.awaitRecoveryPoint()
		n.mustSubmit(http.MethodDelete, "/api/operator-policies/shop/async", "")
		n.mustSubmit(http.MethodPut, "/api/policies/shop/sync",
			`{"pattern":"^shop$","apply-to":"vhost","definition":{"link-confirm":"sync","link-on-loss":"block"}}`)
		n.awaitText("/metrics", `understudy_link_confirm_mode{group="1",mode="up"} 1`)
		restore.mustFail(w, "standby mode bounded")
		n.mustSubmit(http.MethodPut, "/api/global-parameters/replication-mode",
			`{"value":{"link-confirm":"bounded","link-max-lag":"600s"}}`)
		time.Sleep(replyTime)
		present := mustGet[api.Vhost](n, "/api/vhosts/shop").ID
		restore.before("replace", p.standby.killNodes).mustFail(w, "has not caught up")
		if id := mustGet[api.Vhost](n, "/api/vhosts/shop").ID; id != present {
			w.Errorf("the vhost was replaced without the standby")
		}
		p.standby.Nodes[0].Start()
		p.awaitCaughtUp()
		restore.mustRun(w)
		c := n.openClient("shop")
		p.standby.killNodes()
		confirm := c.send("orders", "unreplicated")
		time.Sleep(time.Second)
		if confirm.Acked() {
			w.Errorf("the restored vhost confirms without its standby")
		}
		p.primary.killNodes()
		n = p.standby.Nodes[0]
		n.Start()
		n.awaitSubmit(http.MethodPost, "/api/link/promote?force=true", "")
		n.awaitText("/api/queues/shop/orders", fmt.Sprintf(`"messages_ready":%d,`, bulkyMessages+1))
		n.checkAdmitted("app", "former", "gone", user)
	})
}

func TestAVhostKeepsItsReplicationModeUnderANewName(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		n := p.primary.contact()
		_, restore := backedUpShop(p.primary)
		n.mustSubmit(http.MethodPut, "/api/policies/shop/sync",
			`{"pattern":"^shop$","apply-to":"vhost","definition":{"link-confirm":"sync","link-on-loss":"block"}}`)
		n.mustSubmit(http.MethodPut, "/api/policies/shop/short", `{"pattern":"^shop$","definition":{"max-length":1}}`)
		restore.at = n.awaitRecoveryPoint()
		restore.as, restore.replace = "shop(2)", false
		restore.mustRun(w)
		n.awaitText("/api/policies/shop(2)/short", `"pattern":"^shop$"`)
		p.awaitCaughtUp()
		c := n.openClient(restore.as)
		p.standby.killNodes()
		confirm := c.send("orders", "unreplicated")
		time.Sleep(time.Second)
		if confirm.Acked() {
			w.Errorf("the restored vhost confirms without its standby")
		}
	})
}
