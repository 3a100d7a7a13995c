package simulation

import (
	"math/rand/v2"
	"time"
)

// DropClientData is the fault in which the clients' connections carry nothing in one direction, and then break.
func DropClientData(w *World, random *rand.Rand) (end func()) {
	toClients := random.IntN(3) > 0
	w.Eventf("one direction between the nodes and the clients is cut; to the clients: %v", toClients)
	for _, name := range Names(w.Nodes()) {
		from, to := "clients", name
		if toClients {
			from, to = to, from
		}
		defer w.Network.Cut(from, to)()
		defer w.Network.Reset(from, to)
	}
	time.Sleep(Between(random, 0, 2*time.Second))
	w.Eventf("the clients' connections are reset")
	return nothing
}

// DropClientDataInAlarm is the fault in which connections break while the nodes withhold their publishes.
func DropClientDataInAlarm(w *World, random *rand.Rand) (end func()) {
	end = RaiseAlarm(w, random)
	time.Sleep(Between(random, time.Second, 3*time.Second))
	return inTurn(end, DropClientData(w, random))
}
