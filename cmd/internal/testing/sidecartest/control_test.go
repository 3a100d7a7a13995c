package sidecartest

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// One program runs twice under the same faults: directly, and through the sidecar. Through the sidecar, no more may
// be lost, and no connection may end that survives directly.

var (
	allCells = flag.Bool("all-cells", false, "let each fault last for each of the durations, instead of 8 seconds")
	mixes    = flag.Uint64("mixes", 3, "the number of random combinations of faults")
)

func TestTheSidecarIsNeverWorseThanADirectConnection(t *testing.T) {
	for _, party := range parties {
		for _, manner := range manners {
			for _, lasts := range durations {
				if f := (fault{party: party, manner: manner, lasts: lasts}); *allCells || lasts == 8*time.Second {
					t.Run(f.String(), func(t *testing.T) { compareUnder(t, f) })
				}
			}
		}
	}
}

func TestTheSidecarIsNeverWorseWithLargeMessagesInAnAlarm(t *testing.T) {
	const lasts = 8 * time.Second
	compareRoles(t, []role{largeRole}, alarm(0, lasts), fault{"path", "dead", time.Second, time.Second})
	compareRoles(t, []role{largeRole}, alarm(4*time.Second, lasts), fault{party: "site", manner: "dead", lasts: time.Second})
}

func TestTheSidecarIsNeverWorseUnderSeveralFaults(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*mixes; seed++ {
		r := rand.New(rand.NewPCG(seed, 4))
		candidates := slices.Delete(slices.Clone(parties), 6+int(seed%2), 7+int(seed%2)) // a node or its site
		var faults []fault
		for _, at := range r.Perm(len(candidates))[:2+r.IntN(2)] {
			lasts := pick(r, durations[0], durations[1], durations[1], durations[2])
			if r.IntN(100) == 0 {
				lasts = pick(r, durations[3:]...)
			}
			faults = append(faults, fault{candidates[at], pick(r, manners...), time.Duration(r.IntN(10)) * time.Second, lasts})
		}
		if r.IntN(3) == 0 {
			faults = append(faults, alarm(time.Duration(r.IntN(10))*time.Second, pick(r, durations[:3]...)))
		}
		cast := roles
		if r.IntN(4) == 0 {
			cast = append(slices.Clone(roles), largeRole)
			faults[0].after = 0 // its messages are incomplete then
		}
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			for _, f := range faults {
				t.Logf("-seed %d -mixes 1: %v after %v", seed, f, f.after)
			}
			compareRoles(t, cast, faults...)
		})
	}
}

const jobCount = 60

var siteNames = []string{"primary", "standby"}

// world has the parties of a comparison.
type world struct {
	*site
	stranger *node.Node
	active   atomic.Pointer[node.Node] // nil while the readers get no messages
	current  atomic.Pointer[sidecar.Sidecar]

	local, path, balancer, dns, login *hop
	hosts                             [2]*hop
	flows                             atomic.Pointer[hop] // of the connections since the last stall

	running       context.Context
	busyUntil     atomic.Int64
	actors        []*actor // each direct one precedes its twin
	fed           []string
	diedWithInput bool
	timedOut      bool // among other faults, the application's host was frozen until its connections timed out
	misled        bool // a configured address has led to the stranger
}

func compareUnder(t *testing.T, faults ...fault) { compareRoles(t, roles, faults...) }

func compareRoles(t *testing.T, cast []role, faults ...fault) {
	has := func(word string) bool {
		return slices.ContainsFunc(faults, func(f fault) bool { return f.party == word || f.manner == word })
	}
	w := new(world)
	withPreparedSite(t, func(s *site) { w.prepare(s, cast, has("login")) }, func(s *site) {
		w.declare(s.n, has("login"), jobCount)
		if has("stranger") {
			settings := nodetest.Settings(s.T, 1)
			settings.Groups = 1
			w.stranger = s.start(settings)
			w.declare(w.stranger, false, 0)
		}
		if has("site") {
			s.addStandby(false)
		}
		w.misled = slices.ContainsFunc(faults, func(f fault) bool {
			return f.manner == "stranger" && slices.Contains([]string{"path", "balancer", "dns", "site"}, f.party)
		})
		w.timedOut = len(faults) > 1 && slices.ContainsFunc(faults, fault.outlastsHeartbeats)
		w.play(faults)
		for pair := range slices.Chunk(w.actors, 2) {
			w.compare(pair[0], pair[1])
		}
	})
}

func (w *world) prepare(s *site, cast []role, loginService bool) {
	w.site = s
	for _, h := range []**hop{&w.local, &w.path, &w.balancer, &w.dns, &w.login, &w.hosts[0], &w.hosts[1]} {
		*h = newHop()
	}
	w.flows.Store(newHop())
	for _, r := range cast {
		direct := &actor{role: r, w: w, front: "direct"}
		w.actors = append(w.actors, direct, &actor{role: r, w: w, front: "sidecar", control: direct})
	}
	s.settings.Groups = 1
	s.otherSettings.Groups = 1
	if loginService {
		w.serveLogins()
	}
}

// serveLogins runs an authentication service. As a stranger, it knows no password.
func (w *world) serveLogins() {
	l, err := nodetest.Host().Network.Listen("tcp", "127.0.0.1:0")
	w.must(err)
	server := &http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		user := r.FormValue("username")
		other, err := w.login.pass(r.Context(), "")
		switch {
		case err != nil:
			out.WriteHeader(http.StatusServiceUnavailable)
		case user != "ann" || (other != "" && r.URL.Path == "/user"):
			_, _ = io.WriteString(out, "deny")
		default:
			_, _ = io.WriteString(out, "allow")
		}
	})}
	go server.Serve(l) //nolint:errcheck // logins would fail
	w.Cleanup(func() { _ = server.Close() })
	url := "http://" + l.Addr().String()
	for _, c := range []*config.Config{&w.settings, &w.otherSettings} {
		c.AuthBackends = "local,http"
		c.AuthHTTPUserPath = url + "/user"
		c.AuthHTTPVhostPath = url + "/vhost"
		c.AuthHTTPResourcePath = url + "/resource"
	}
}

func (w *world) guestAt(n *node.Node) *application {
	return w.applicationAt("guest:guest@"+nodetest.Address(n, "amqp"), nil)
}

func (w *world) declare(n *node.Node, loginService bool, jobs int) {
	if !loginService {
		nodetest.NewUser(w.T, n, "ann", ".*", ".*", ".*")
	}
	g := w.guestAt(n)
	for _, a := range w.actors {
		for _, name := range []string{a.jobs(), a.results()} {
			var arguments amqp.Table
			if a.overflow != "" {
				arguments = amqp.Table{"x-max-length": resultsMax, "x-overflow": a.overflow}
			}
			_, err := g.QueueDeclare(name, true, false, false, true, arguments)
			w.must(err)
		}
		switch a.name {
		case "worker", "transacted":
			g.publish(a.jobs(), 0, jobs)
		case "reader":
			w.must(g.QueueBind(a.jobs(), "", "amq.fanout", true, nil))
		}
	}
	w.must(g.conn.Close())
}

func (w *world) newSidecar() {
	s, err := sidecar.New(sidecar.Options{
		URLs: siteNames, DialContext: w.dial, LookupHost: w.lookUp, Logger: w.log.With("process", "sidecar"),
	})
	w.must(err)
	w.Cleanup(func() { kill(s) })
	w.current.Store(s)
}

func (w *world) lookUp(ctx context.Context, name string) ([]string, error) {
	other, err := w.dns.pass(ctx, "")
	switch {
	case err != nil:
		return nil, err
	case other != "":
		return []string{"10.0.0.9"}, nil
	}
	return []string{fmt.Sprint("10.0.0.", 1+slices.Index(siteNames, name))}, nil
}

func (w *world) dialName(ctx context.Context, name string) (net.Conn, error) {
	addresses, err := w.lookUp(ctx, name)
	if err != nil {
		return nil, err
	}
	return w.dial(ctx, "tcp", addresses[0]+":5672")
}

// dial reaches a site through its balancer, or at the address that its node announces.
func (w *world) dial(ctx context.Context, _, address string) (net.Conn, error) {
	hops := []*hop{w.path, w.flows.Load()}
	for i, own := range []string{w.settings.AMQP, w.otherSettings.AMQP} {
		switch address {
		case fmt.Sprintf("10.0.0.%d:5672", i+1):
			return dialThrough(ctx, own, append(hops, w.balancer, w.hosts[i])...)
		case own:
			return dialThrough(ctx, own, append(hops, w.hosts[i])...)
		}
	}
	return dialThrough(ctx, nodetest.Address(w.stranger, "amqp"), hops...)
}

func (w *world) beBusy() { w.busyUntil.Store(time.Now().Add(4 * time.Second).UnixNano()) }

func (w *world) play(faults []fault) {
	var stop context.CancelFunc
	w.running, stop = context.WithCancel(w.Context())
	defer stop()
	w.newSidecar()
	w.active.Store(w.n)
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1250 * time.Millisecond))) // faults strike between two beats
	w.beBusy()
	var programs, strikes sync.WaitGroup
	programs.Go(w.feed)
	for _, a := range w.actors {
		programs.Go(a.loop)
	}
	for _, f := range faults {
		strikes.Go(func() {
			time.Sleep(2*time.Second + f.after)
			w.inflict(f)
		})
	}
	strikes.Wait()
	time.Sleep(4 * time.Second)
	w.active.Store(nil)
	time.Sleep(8 * time.Second)
	stop()
	programs.Wait()
	ctx, cancel := context.WithTimeout(w.Context(), 2*time.Minute)
	defer cancel()
	if err := w.current.Load().Drain(ctx); err != nil {
		w.Logf("the sidecar's stop: %v", err)
	}
	w.awaitSessions(0)
}

// feed publishes to the readers at each beat.
func (w *world) feed() {
	var ch *amqp.Channel
	for number := 0; w.running.Err() == nil; w.pause() {
		n := w.active.Load()
		if n == nil {
			continue
		}
		if ch == nil || ch.IsClosed() {
			conn, err := nodetest.DialAs(n, "guest", "guest")
			if err != nil {
				continue
			}
			defer conn.Close()
			if ch, err = conn.Channel(); err != nil || ch.Confirm(false) != nil {
				continue
			}
		}
		number++
		confirm, err := ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, amqp.Publishing{Body: []byte(strconv.Itoa(number))})
		if err == nil && confirm.Wait() {
			w.fed = append(w.fed, strconv.Itoa(number))
		}
	}
}

// outcome is the result of an application.
type outcome struct {
	lost, strayed, repeated []string
}

// numbersOf checks the padding of each large body, and removes it.
func (w *world) numbersOf(bodies []string) []string {
	for i, body := range bodies {
		word, _, padded := strings.Cut(body, " ")
		if number, _ := strconv.Atoi(word); padded && body != paddedBody(number) {
			w.Errorf("the body %.20q of %d bytes is damaged", body, len(body))
		}
		bodies[i] = word
	}
	return bodies
}

func (w *world) outcomeOf(a *actor) (o outcome) {
	g := w.guestAt(w.n)
	defer g.conn.Close()
	results := w.numbersOf(g.drain(a.results()))
	present := slices.Concat(results, g.drain(a.jobs()), a.got)
	if w.stranger != nil {
		other := w.guestAt(w.stranger)
		defer other.conn.Close()
		o.strayed = w.numbersOf(other.drain(a.results()))
	}
	due := a.accepted
	switch a.name {
	case "worker", "transacted":
		due = numbers(0, jobCount)
	case "reader":
		due = w.fed
	case "displacing":
		due = due[max(len(due)-resultsMax/2, 0):] // messages without a confirm may have displaced the others
	}
	if len(results)+len(a.got) == 0 {
		w.Errorf("the %s %s has done nothing", a.front, a.role)
	}
	for _, body := range due {
		at := slices.Index(present, body)
		if at < 0 && !slices.Contains(o.strayed, body) {
			o.lost = append(o.lost, body)
		} else if slices.Contains(present[at+1:], body) {
			o.repeated = append(o.repeated, body)
		}
	}
	return o
}

func (w *world) compare(direct, protected *actor) {
	control, got := w.outcomeOf(direct), w.outcomeOf(protected)
	worse := func(what string, got, control []string) {
		w.Errorf("%s: %s through the sidecar: %q; directly: %q", direct.role, what, got, control)
	}
	// A direct connection that another fault has just cut or delayed escapes a freeze by luck. The sidecar hides that
	// fault, and without acknowledgements it cannot save the messages in the application's socket.
	if w.timedOut {
		got.lost = slices.DeleteFunc(got.lost, protected.lostInSocket)
	}
	// The sidecar's own death is the other exception.
	if len(got.lost) > len(control.lost) && !w.diedWithInput {
		worse("lost", got.lost, control.lost)
	}
	if len(got.strayed) > 0 && !w.misled {
		worse("sent to another deployment", got.strayed, control.strayed)
	}
	if len(protected.ended) > 0 && len(direct.ended) == 0 {
		worse("connections ended", protected.ended, direct.ended)
	}
	if direct.name == "transacted" && len(got.repeated) > 0 {
		worse("half of a transaction applied", got.repeated, control.repeated)
	}
}

func TestDeliveriesKeepNoFrozenApplicationConnected(t *testing.T) {
	compareUnder(t, fault{party: "application", manner: "silent", lasts: 500 * time.Second})
}

func TestACloseOutlastsAnAlarmThatIsLongerThanItsHeartbeats(t *testing.T) {
	compareUnder(t, alarm(0, time.Minute))
}

func TestAnotherDeploymentFreesNoInputOfAClosedConnection(t *testing.T) {
	compareUnder(t, fault{"dns", "stranger", 2 * time.Second, time.Minute}, fault{"site", "stranger", 5 * time.Second, 8 * time.Second})
}

func TestALatePromotionGetsThePublishesOfReplacedConnections(t *testing.T) {
	compareUnder(t, fault{"application", "stranger", 8 * time.Second, time.Second}, fault{"site", "stranger", 9 * time.Second, time.Minute},
		fault{"login", "silent", 7 * time.Second, 8 * time.Second})
}

func TestAResumedConnectionWaitsForItsAuthorizationService(t *testing.T) {
	const lasts = 8 * time.Second
	compareUnder(t, fault{"login", "dead", 8 * time.Second, lasts}, fault{"dns", "slow", 5 * time.Second, lasts},
		fault{"application", "slow", 2 * time.Second, lasts})
}

func TestAStalledSidecarDeliversThePublishesOfAnApplicationThatHasDied(t *testing.T) {
	compareUnder(t, fault{"application", "dead", 0, 8 * time.Second}, fault{"sidecar", "silent", time.Millisecond, 8 * time.Second})
}
