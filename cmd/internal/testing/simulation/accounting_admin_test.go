package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	// policedQueue gets its limits from policies, and scratchQueue is purged and deleted. No change may take from another queue.
	policedQueue = "policed"
	scratchQueue = "scratch"

	allPermissions = `{"configure":".*","write":".*","read":".*"}`
)

// adminChanges are the things that an administrator does while the clients come and go.
var adminChanges = map[string]func(*accounting, *rand.Rand){
	"create the consumers' user again":  (*accounting).recreateUser,
	"replace the consumers' user":       (*accounting).replaceUser,
	"revoke a permission for a while":   (*accounting).revokePermission,
	"close connections":                 (*accounting).closeConnections,
	"change a policy":                   (*accounting).changePolicy,
	"purge or delete a queue":           (*accounting).emptyQueue,
	"move the vhost":                    (*accounting).moveVhost,
	"restart a node":                    (*accounting).restartNode,
	"transfer a leadership":             func(a *accounting, random *rand.Rand) { TransferLeader(a.world, random)() },
	"let an alarm block the publishers": func(a *accounting, random *rand.Rand) { RaiseAlarm(a.world, random) },
}

// administer makes one change after the other.
func (a *accounting) administer() {
	for number := 1; number <= trackedChanges; number++ {
		random := a.world.Random(fmt.Sprint("change ", number))
		time.Sleep(Between(random, 500*time.Millisecond, 2500*time.Millisecond))
		if name := Pick(random, slices.Sorted(maps.Keys(adminChanges))); stepSelected(number) {
			a.world.Eventf(stepFormat, number, name)
			adminChanges[name](a, random)
		}
	}
	time.Sleep(time.Second)
}

func (a *accounting) addUser(name string) {
	a.nodes[0].awaitSubmit(http.MethodPut, "/api/users/"+name, `{"password":"`+password+`","tags":""}`)
	a.nodes[0].awaitSubmit(http.MethodPut, "/api/permissions/%2F/"+name, allPermissions)
}

// remove repeats a DELETE until the object is gone.
func (a *accounting) remove(path string) {
	a.world.Await("DELETE "+path+" has succeeded", func() error {
		if err := a.nodes[0].submit(http.MethodDelete, path, ""); err != nil && !strings.Contains(err.Error(), "404 Not Found") {
			return err
		}
		return nil
	})
}

// declare creates a shared queue, and binds it unless it is one for dead letters.
func (a *accounting) declare(q *trackedQueue) {
	arguments := q.arguments
	if q.letters != nil {
		arguments = fmt.Sprintf(`"x-dead-letter-exchange":"","x-dead-letter-routing-key":%q,%s`, q.letters.name, arguments)
	}
	arguments = strings.TrimSuffix(arguments, ",")
	a.nodes[0].awaitSubmit(http.MethodPut, "/api/queues/%2F/"+q.name, `{"durable":true,"arguments":{`+arguments+`}}`)
	if q.key != "" {
		a.nodes[0].awaitSubmit(http.MethodPost, "/api/bindings/%2F/e/"+jobExchange+"/q/"+q.name, `{"routing_key":"`+q.key+`"}`)
	}
}

func (a *accounting) recreateUser(random *rand.Rand) {
	name := *a.consumerLogin.Load()
	a.remove("/api/users/" + name)
	time.Sleep(Between(random, 0, time.Second))
	a.addUser(name)
}

// replaceUser rotates the login, as a vault does.
func (a *accounting) replaceUser(random *rand.Rand) {
	name := fmt.Sprint("worker-", random.Uint32())
	a.addUser(name)
	former := a.consumerLogin.Swap(&name)
	time.Sleep(Between(random, 0, time.Second))
	a.remove("/api/users/" + *former)
}

func (a *accounting) revokePermission(random *rand.Rand) {
	path := "/api/permissions/%2F/" + *a.consumerLogin.Load()
	if random.IntN(2) == 0 {
		a.remove(path)
	} else {
		a.nodes[0].awaitSubmit(http.MethodPut, path, `{"configure":"^$","write":"^$","read":"^$"}`)
	}
	time.Sleep(Between(random, 0, 2*time.Second))
	a.nodes[0].awaitSubmit(http.MethodPut, path, allPermissions)
}

func (a *accounting) closeConnections(random *rand.Rand) {
	a.remove("/api/connections/username/" + Pick(random, []string{publisherLogin, *a.consumerLogin.Load()}))
}

func (a *accounting) changePolicy(random *rand.Rand) {
	const path = "/api/policies/%2F/limits"
	definition := Pick(random, []string{"", `{"max-length":3}`, `{"max-length":3,"overflow":"reject-publish-dlx"}`, `{"message-ttl":300}`})
	if definition == "" {
		a.remove(path)
		return
	}
	a.nodes[0].awaitSubmit(http.MethodPut, path, `{"pattern":"^`+policedQueue+`$","apply-to":"queues","definition":`+definition+`}`)
}

func (a *accounting) emptyQueue(random *rand.Rand) {
	at := slices.IndexFunc(a.queues, func(q *trackedQueue) bool { return q.name == scratchQueue })
	if at < 0 {
		return
	}
	if random.IntN(2) == 0 {
		a.remove("/api/queues/%2F/" + scratchQueue + "/contents")
	} else {
		a.remove("/api/queues/%2F/" + scratchQueue)
		a.declare(a.queues[at])
	}
	a.queues[at].emptied = a.world.elapsed()
}

func (a *accounting) moveVhost(*rand.Rand) {
	var v api.Vhost
	a.world.Await("the vhost's group is known", func() error { return a.world.Operator.Get(a.nodes[0], "/api/vhosts/%2F", &v) })
	if slices.ContainsFunc(a.nodes, func(n *Node) bool { return n.isLowOn("disk") }) {
		a.moveMayFail = []string{"the disk has no room"}
	} else if v.Move == nil || v.Move.Step != api.VhostMoveFailed { // a refused request leaves the last failure listed
		a.moveMayFail = nil
	}
	err := a.nodes[0].submit(http.MethodPost, vhostMovePath("%2F"), fmt.Sprintf(`{"to_group":%d}`, v.Group%2+1))
	a.world.Eventf("the request for a move returns %v", err) // it is refused while the standby is away
	a.world.Check(func(w *World) error { return w.movesEnded(a.moveMayFail...) })
}

func (a *accounting) restartNode(random *rand.Rand) {
	n := Pick(random, a.nodes)
	n.Stop()
	n.Start()
	a.world.AwaitReady()
}
