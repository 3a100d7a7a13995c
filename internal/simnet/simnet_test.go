package simnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

const delay = 10 * time.Millisecond

// pair is a connection from the machine "a" to the machine "b".
type pair struct {
	*Network
	t    *testing.T
	a, b net.Conn
}

func withPair(t *testing.T, test func(t *testing.T, p pair)) {
	replay.Test(t, func(t *testing.T) {
		p := pair{Network: New(delay), t: t}
		l, err := p.Host("b").Listen("tcp", ":80")
		p.expect(err, nil)
		p.a, err = p.Host("a").DialContext(t.Context(), "tcp", "b:80")
		p.expect(err, nil)
		p.b, err = l.Accept()
		p.expect(err, nil)
		test(t, p)
	})
}

func (p pair) expect(err, want error) {
	p.t.Helper()
	if !errors.Is(err, want) {
		p.t.Fatalf("got the error %v, want %v", err, want)
	}
}

func (p pair) write(c net.Conn, text string) {
	p.t.Helper()
	_, err := io.WriteString(c, text)
	p.expect(err, nil)
}

// read expects a text and then an error, within a minute.
func (p pair) read(c net.Conn, text string, end error) {
	p.t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(time.Minute)) // a closed connection fails below
	got, err := io.ReadAll(c)
	if string(got) != text {
		p.t.Fatalf("read %q, want %q", got, text)
	}
	p.expect(err, end)
}

func (p pair) dial(from, address string) error {
	ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
	defer cancel()
	_, err := p.Host(from).DialContext(ctx, "tcp", address)
	return err
}

func TestBothEndsAgreeOnTCPAddresses(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		local, remote := p.a.LocalAddr().(*net.TCPAddr), p.a.RemoteAddr().(*net.TCPAddr)
		if local.String() != p.b.RemoteAddr().String() || remote.String() != p.b.LocalAddr().String() {
			t.Errorf("%v to %v is %v to %v at the other end", local, remote, p.b.RemoteAddr(), p.b.LocalAddr())
		}
		ips, err := p.Host("a").LookupNetIP(t.Context(), "ip", "b")
		if err != nil || ips[0].String()+":80" != remote.String() || local.IP.Equal(remote.IP) || local.IP.IsLoopback() {
			t.Errorf("b resolves to %v (%v), and the connection is from %v to %v", ips, err, local, remote)
		}
	})
}

func TestListenersAreReachedOnlyAtTheirAddress(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		_, err := p.Host("b").Listen("tcp", "b:80")
		p.expect(err, syscall.EADDRINUSE)
		_, err = p.Host("b").Listen("tcp", "a:81")
		p.expect(err, syscall.EADDRNOTAVAIL)
		l, err := p.Host("b").Listen("tcp", "127.0.0.1:81")
		p.expect(err, nil)
		p.expect(p.dial("a", "b:81"), syscall.ECONNREFUSED)
		p.expect(p.dial("a", "localhost:81"), syscall.ECONNREFUSED)
		p.expect(p.dial("b", "localhost:81"), nil)
		p.expect(l.Close(), nil)
		p.expect(p.dial("b", "localhost:81"), syscall.ECONNREFUSED)
		if err := p.dial("a", "c:80"); !errors.As(err, new(*net.DNSError)) {
			t.Errorf("an unknown name gives %v", err)
		}
		_, err = p.Host("b").Listen("unix", "/socket")
		p.expect(err, nil)
		_, err = p.Host("b").DialContext(t.Context(), "unix", "/socket")
		p.expect(err, nil)
		_, err = p.Host("a").DialContext(t.Context(), "unix", "/socket")
		p.expect(err, syscall.ECONNREFUSED)
	})
}

func TestDataTakesTheDelayAndKeepsItsOrder(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		began := time.Now()
		p.SetDelay("a", "b", time.Second)
		p.write(p.a, "slow, ")
		p.SetDelay("a", "b", 0)
		p.write(p.a, "fast")
		p.expect(p.a.Close(), nil)
		p.read(p.b, "slow, fast", nil)
		if took := time.Since(began); took != time.Second {
			t.Errorf("the data took %v", took)
		}
		_, err := p.b.Write([]byte("late"))
		p.expect(err, syscall.EPIPE)
		p.read(p.a, "", net.ErrClosed)
	})
}

func TestAHalfClosedConnectionStillReceives(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.expect(p.a.(interface{ CloseWrite() error }).CloseWrite(), nil)
		p.read(p.b, "", nil)
		p.write(p.b, "answer")
		p.read(p.a, "answer", os.ErrDeadlineExceeded)
	})
}

func TestADeadlineInterruptsCallsThatWait(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		time.AfterFunc(time.Second, func() { _ = p.a.SetDeadline(time.Now()) })
		var reader sync.WaitGroup
		var readErr error
		reader.Go(func() { _, readErr = p.a.Read(make([]byte, 1)) })
		written, err := p.a.Write(make([]byte, 2*bufferBytes))
		reader.Wait()
		p.expect(err, os.ErrDeadlineExceeded)
		p.expect(readErr, os.ErrDeadlineExceeded)
		if written != bufferBytes {
			t.Errorf("%d bytes were buffered", written)
		}
	})
}

func TestALargerSendBufferTakesMoreWithoutAReader(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.Host("a").SetSendBuffer(2 * bufferBytes)
		c, err := p.Host("a").DialContext(t.Context(), "tcp", "b:80")
		p.expect(err, nil)
		p.write(c, string(make([]byte, 2*bufferBytes)))
	})
}

func TestAPartitionStallsAConnectionUntilEveryCutHasHealed(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.write(p.a, "arrived")
		time.Sleep(delay)
		p.write(p.a, "under way, ")
		heal, healOther := p.Partition([]string{"a"}, []string{"b"}), p.Cut("a", "b")
		p.write(p.a, "later")
		p.expect(p.a.Close(), nil)
		p.read(p.b, "arrived", os.ErrDeadlineExceeded)
		p.expect(p.dial("a", "b:80"), context.DeadlineExceeded)
		p.expect(p.dial("c", "b:80"), nil)
		heal()
		heal()
		p.read(p.b, "", os.ErrDeadlineExceeded)
		time.AfterFunc(time.Second, healOther)
		p.read(p.b, "under way, later", nil)
	})
}

func TestAOneWayCutHoldsBackAcknowledgements(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		heal := p.Cut("b", "a")
		p.expect(p.dial("a", "b:80"), context.DeadlineExceeded)
		text := string(make([]byte, bufferBytes))
		go func() { _, _ = io.WriteString(p.a, text+"rest") }()
		p.read(p.b, text, os.ErrDeadlineExceeded)
		heal()
		p.read(p.b, "rest", os.ErrDeadlineExceeded)
	})
}

func TestACrashResetsPeersAndIsolatesTheOldProcess(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		old := p.Host("b")
		p.write(p.b, "last words")
		time.AfterFunc(time.Millisecond, old.Crash)
		_, err := p.a.Write(make([]byte, 2*bufferBytes))
		p.expect(err, syscall.EPIPE)
		p.read(p.a, "last words", syscall.ECONNRESET)
		p.read(p.b, "", syscall.ECONNABORTED)
		p.expect(p.dial("a", "b:80"), syscall.ECONNREFUSED)
		_, err = p.Host("b").Listen("tcp", ":80")
		p.expect(err, nil)
		p.expect(p.dial("a", "b:80"), nil)
		_, err = old.DialContext(t.Context(), "tcp", "b:80")
		p.expect(err, syscall.ENETDOWN)
	})
}

func TestAHostWithoutPowerDoesNotRespondUntilItReturns(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.write(p.b, "never sent")
		p.Host("b").PowerOff()
		p.read(p.a, "", os.ErrDeadlineExceeded)
		p.expect(p.dial("a", "b:80"), context.DeadlineExceeded)
		p.Host("b")
		p.read(p.a, "", syscall.ECONNRESET)
	})
}

func TestAResetBreaksBothEnds(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.Reset("b", "a")
		p.read(p.a, "", syscall.ECONNRESET)
		p.read(p.b, "", syscall.ECONNRESET)
		p.expect(p.dial("a", "b:80"), nil)
	})
}

func TestRandomCutsAndDelaysChangeNoByte(t *testing.T) {
	for seed := range uint64(20) {
		withPair(t, func(t *testing.T, p pair) {
			random := rand.New(rand.NewPCG(seed, 0))
			sent := make([]byte, 8*bufferBytes)
			_, _ = rand.NewChaCha8([32]byte{byte(seed)}).Read(sent)
			size := 1 + random.IntN(2*bufferBytes)
			var running sync.WaitGroup
			running.Go(func() {
				_, _ = io.CopyBuffer(p.a, struct{ io.Reader }{bytes.NewReader(sent)}, make([]byte, size)) // a failure shows below
				_ = p.a.Close()
			})
			running.Go(func() {
				for range 50 {
					ends := [][2]string{{"a", "b"}, {"b", "a"}}[random.IntN(2)]
					heal := p.Cut(ends[0], ends[1])
					p.SetDelay(ends[0], ends[1], time.Duration(random.IntN(20))*time.Millisecond)
					time.Sleep(time.Duration(random.IntN(30)) * time.Millisecond)
					heal()
					time.Sleep(time.Duration(random.IntN(30)) * time.Millisecond)
				}
			})
			got, err := io.ReadAll(p.b)
			running.Wait()
			if err != nil || !bytes.Equal(got, sent) {
				t.Errorf("seed %d: %d of %d bytes arrived, or they differ; error %v", seed, len(got), len(sent), err)
			}
		})
	}
}
