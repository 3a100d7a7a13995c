package simulation

import (
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
)

const witnessPath = "/simulation"

// Witness is a Consul store that can fail. Each field counts the faults that are under way.
type Witness struct {
	down, readOnly, mute atomic.Int64
	delay                atomic.Int64 // the time.Duration by which each request and each response is delayed

	world *World
	store *witness.Memory
}

// AddWitness starts a witness, and configures every node for it.
func (w *World) AddWitness() {
	w.Witness = &Witness{world: w, store: witness.NewMemory()}
	w.Serve(WitnessName, witnessPort, w.Witness)
	for _, n := range w.Nodes() {
		n.Config.Witness = "consul+http://" + WitnessName + witnessPort + witnessPath
		n.Config.WitnessTokenFile = n.WriteFile("witness-token", "a simulated token")
	}
}

// ServeHTTP implements http.Handler. A slow write takes effect even if its sender has given up.
func (x *Witness) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x.world.running.Add(1)
	defer x.world.running.Done()
	delay := time.Duration(x.delay.Load())
	time.Sleep(delay)
	defer time.Sleep(delay)
	switch writes := r.Method == http.MethodPut; {
	case x.down.Load() > 0:
		http.Error(w, "No cluster leader", http.StatusInternalServerError)
	case writes && x.readOnly.Load() > 0:
		http.Error(w, "Permission denied", http.StatusForbidden)
	case writes && x.mute.Load() > 0:
		x.store.ServeHTTP(httptest.NewRecorder(), r)
		http.Error(w, "upstream timed out", http.StatusGatewayTimeout)
	default:
		x.store.ServeHTTP(w, r)
	}
}

func (x *Witness) read() *httptest.ResponseRecorder {
	answer := httptest.NewRecorder()
	x.store.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/v1/kv"+witnessPath+"/record", nil))
	return answer
}

// revision returns the number of writes that the witness has stored.
func (x *Witness) revision() int {
	revision, err := strconv.Atoi(x.read().Header().Get("X-Consul-Index"))
	x.world.Must("read the witness's index", err)
	return revision
}

// record returns the pair's record, or the zero value if there is none.
func (x *Witness) record() (r failover.Record) {
	answer := x.read()
	var keys []struct{ Value []byte }
	if answer.Code == http.StatusOK {
		x.world.Must("decode the witness's answer", json.Unmarshal(answer.Body.Bytes(), &keys))
		x.world.Must("decode the record", json.Unmarshal(keys[0].Value, &r))
	}
	return r
}

// roundTrip returns the time that a request takes.
func (x *Witness) roundTrip() time.Duration { return 2 * time.Duration(x.delay.Load()) }

// serves reports whether a node can read and write the witness fast enough to renew its lease.
func (x *Witness) serves(n *Node) bool {
	faults := x.down.Load() + x.readOnly.Load() + x.mute.Load()
	network := x.world.Network
	reached := network.Reaches(n.Name, WitnessName) && network.Reaches(WitnessName, n.Name)
	return faults == 0 && x.roundTrip() < 400*time.Millisecond && reached && !x.isBehindPoorPath(n)
}

func (x *Witness) isBehindPoorPath(n *Node) bool {
	return x.world.Network.Limited(n.Name, WitnessName) || x.world.Network.Limited(WitnessName, n.Name)
}

func harmWitness(w *World, state string, counter *atomic.Int64, amount int64) (end func()) {
	w.Eventf("the witness is %s", state)
	counter.Add(amount)
	return func() {
		w.Eventf("the witness is no longer %s", state)
		counter.Add(-amount)
	}
}

// StopWitness is the fault in which the witness refuses every request.
func StopWitness(w *World, _ *rand.Rand) (end func()) {
	return harmWitness(w, "down", &w.Witness.down, 1)
}

// MakeWitnessReadOnly is the fault in which the witness refuses writes, as a full store does.
func MakeWitnessReadOnly(w *World, _ *rand.Rand) (end func()) {
	return harmWitness(w, "read-only", &w.Witness.readOnly, 1)
}

// LoseWitnessAnswers is the fault in which writes take effect, and are reported as failed.
func LoseWitnessAnswers(w *World, _ *rand.Rand) (end func()) {
	return harmWitness(w, "losing the answers to writes", &w.Witness.mute, 1)
}

// SlowWitness is the fault in which the witness answers late, sometimes after its caller's timeout.
func SlowWitness(w *World, random *rand.Rand) (end func()) {
	delay := Between(random, 10*time.Millisecond, Pick(random, []time.Duration{200 * time.Millisecond, time.Second, 4 * time.Second}))
	return harmWitness(w, "slower by "+(2*delay).String(), &w.Witness.delay, int64(delay))
}

// CutWitnessFromNode is the fault in which one node has no path to the witness.
func CutWitnessFromNode(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() { return partition(w, []string{n.Name}, []string{WitnessName}) })
}

// CutWitnessFromSite is the fault in which a site has no path to the witness.
func CutWitnessFromSite(w *World, _ *rand.Rand) (end func()) {
	return partition(w, Names(w.Target().Nodes), []string{WitnessName})
}
