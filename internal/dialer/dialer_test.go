package dialer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/task"
)

// The addresses of the fake network. All others are silent.
const (
	first    = "192.0.2.1"
	second   = "192.0.2.2"
	refusing = "192.0.2.3"
	late     = "192.0.2.4" // accepts just as its dial is cancelled
	silent   = "192.0.2.5"
)

const timeout = 2 * time.Second

var (
	errServer  = &net.DNSError{Err: "server misbehaving", IsTemporary: true}
	errUnknown = &net.DNSError{Err: "no such host", IsNotFound: true}
)

type answer struct {
	delay time.Duration
	ips   string
	err   error
}

// fixture is a Dialer on a fake network.
type fixture struct {
	*Dialer
	answer           atomic.Pointer[answer]
	queries, sockets atomic.Int32
}

type fakeConn struct {
	net.Conn
	fixture *fixture
	ip      string
}

func (c fakeConn) Close() error {
	c.fixture.sockets.Add(-1)
	return nil
}

func (f *fixture) fakeLookup(ctx context.Context, _ string) ([]string, error) {
	f.queries.Add(1)
	a := f.answer.Load()
	task.Sleep(ctx, a.delay)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return strings.Fields(a.ips), a.err
}

func (f *fixture) fakeDial(ctx context.Context, _, address string) (net.Conn, error) {
	ip := strings.TrimSuffix(address, ":1")
	switch ip {
	case first, second:
	case refusing:
		return nil, syscall.ECONNREFUSED
	case late:
		<-ctx.Done()
	default:
		<-ctx.Done()
		return nil, ctx.Err()
	}
	f.sockets.Add(1)
	return fakeConn{fixture: f, ip: ip}, nil
}

func simulate(t *testing.T, test func(*testing.T, *fixture)) {
	replay.Test(t, func(t *testing.T) {
		f := new(fixture)
		f.Dialer = New(Options{Lookup: f.fakeLookup, Dial: f.fakeDial})
		defer f.Close()
		test(t, f)
		if open := f.sockets.Load(); open != 0 {
			t.Errorf("%d connections stay open", open)
		}
	})
}

// reach dials an address, and returns the IP address that has accepted.
func (f *fixture) reach(ctx context.Context, address string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := f.DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	return conn.(fakeConn).ip, conn.Close()
}

func (f *fixture) wantCandidates(t *testing.T, address, ips string, after time.Duration) {
	t.Helper()
	began := time.Now()
	got, err := f.Candidates(t.Context(), address)
	if err != nil || !slices.Equal(got, withPort(strings.Fields(ips), "1")) || time.Since(began) != after {
		t.Errorf("%s: got %v, %v after %v; want %s after %v", address, got, err, time.Since(began), ips, after)
	}
}

func TestADialChoosesAmongFreshAndRememberedAddresses(t *testing.T) {
	never := answer{delay: time.Hour}
	const quick = 50 * time.Millisecond
	crowd := ""
	for i := range 19 {
		crowd += fmt.Sprintf("192.0.2.%d ", 100+i)
	}
	for name, c := range map[string]struct {
		known, hint string
		answer      answer
		want        string
		err         error
		after       time.Duration
	}{
		"silent DNS":               {known: first, answer: never, want: first, after: lookupHeadStart},
		"failing DNS":              {known: first, answer: answer{err: errServer}, want: first},
		"moved name":               {known: first, answer: answer{delay: quick, ips: second}, want: second, after: quick},
		"moved name with slow DNS": {known: silent, answer: answer{delay: time.Second, ips: second}, want: second, after: time.Second},
		"deleted name":             {known: first, answer: answer{err: errUnknown}, err: errUnknown},
		"refusal with silent DNS":  {known: refusing, answer: never, err: syscall.ECONNREFUSED, after: lookupHeadStart},
		"first address refuses":    {answer: answer{ips: refusing + " " + first}, want: first},
		"first address is silent":  {answer: answer{ips: silent + " " + first}, want: first, after: dialHeadStart},
		"two addresses accept":     {answer: answer{ips: late + " " + first}, want: first, after: dialHeadStart},
		"many silent addresses":    {answer: answer{ips: crowd + first}, want: first, after: timeout * 19 / 20},
		"only silent addresses":    {answer: answer{ips: silent}, err: context.DeadlineExceeded, after: timeout},
		"hint with silent DNS":     {hint: first, answer: never, want: first, after: lookupHeadStart},
		"hint for a moved host":    {known: refusing, hint: first, answer: answer{err: errServer}, want: first},
		"hint with working DNS":    {hint: first, answer: answer{ips: refusing}, err: syscall.ECONNREFUSED},
		"wrong hint with slow DNS": {hint: refusing, answer: answer{delay: time.Second, ips: first}, want: first, after: time.Second},
		"wrong hint, unknown name": {hint: refusing, answer: answer{err: errUnknown}, err: errUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, f *fixture) {
				if c.known != "" {
					f.answer.Store(&answer{ips: c.known})
					f.wantCandidates(t, "mq:1", c.known, 0)
				}
				f.answer.Store(&c.answer)
				began := time.Now()
				got, err := f.reach(WithHint(t.Context(), c.hint), "mq:1")
				if got != c.want || !errors.Is(err, c.err) || time.Since(began) != c.after {
					t.Errorf("got %q, %v after %v; want %q, %v after %v", got, err, time.Since(began), c.want, c.err, c.after)
				}
			})
		})
	}
}

func TestASlowFirstLookupOutlivesItsCallers(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.answer.Store(&answer{delay: 5 * time.Second, ips: first})
		_, dialling := f.reach(t.Context(), "mq:1")
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		_, listing := f.Candidates(ctx, "mq:1")
		for _, err := range []error{dialling, listing} {
			if dns, ok := errors.AsType[*net.DNSError](err); !ok || !dns.IsTimeout || dns.IsNotFound {
				t.Errorf("got %v, want a timeout of DNS", err)
			}
		}
		if got, err := f.reach(t.Context(), "mq:1"); got != first || f.queries.Load() != 1 {
			t.Errorf("got %q, %v after %d lookups", got, err, f.queries.Load())
		}
	})
}

func TestCandidatesAreRefreshedInTheBackground(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		const both = first + " 2001:db8::1"
		f.answer.Store(&answer{delay: time.Second, ips: both})
		f.wantCandidates(t, "mq:1", both, time.Second)
		for _, a := range []answer{{err: errServer}, {delay: time.Hour}, {delay: time.Second, ips: second}} {
			f.answer.Store(&a)
			f.wantCandidates(t, "mq:1", both, 0)
			time.Sleep(lookupTimeout + time.Second)
		}
		f.answer.Store(&answer{})
		f.wantCandidates(t, "mq:1", second, 0)
		time.Sleep(time.Second)
		if got, err := f.Candidates(t.Context(), "mq:1"); err == nil {
			t.Errorf("a name without addresses gives %v", got)
		}
	})
}

func TestAnIPAddressNeedsNoLookup(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.answer.Store(&answer{ips: second})
		f.wantCandidates(t, first+":1", first, 0)
		if got, err := f.reach(t.Context(), first+":1"); got != first {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestTheNameThatWasUnusedLongestIsForgotten(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.answer.Store(&answer{delay: time.Second, ips: first})
		for i := range namesMax + 1 {
			f.wantCandidates(t, fmt.Sprintf("mq%d:1", i), first, time.Second)
		}
		f.wantCandidates(t, "mq1:1", first, 0)
		f.wantCandidates(t, "mq0:1", first, time.Second)
	})
}

func TestCloseEndsTheLookups(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		f.answer.Store(&answer{delay: time.Minute, ips: first})
		var waiting sync.WaitGroup
		waiting.Go(func() {
			if got, err := f.Candidates(t.Context(), "mq:1"); err == nil {
				t.Errorf("got %v", got)
			}
		})
		time.Sleep(time.Second)
		f.Close()
		waiting.Wait()
		if _, err := f.reach(t.Context(), "mq:1"); !errors.Is(err, net.ErrClosed) {
			t.Errorf("got %v", err)
		}
	})
}

func TestTheDefaultNetworkIsTheSystems(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	d := New(Options{})
	defer d.Close()
	address := l.Addr().String()
	if got, err := d.Candidates(t.Context(), strings.Replace(address, "127.0.0.1", "localhost", 1)); !slices.Contains(got, address) {
		t.Fatalf("got %v, %v", got, err)
	}
	conn, err := d.DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
}
