package localpair

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/witness"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// timeout limits the start, and each action.
const timeout = 2 * time.Minute

var siteNames = [2]string{"east", "west"}

// Options configure Start.
type Options struct {
	Dir    string // an empty directory, which the caller removes
	Listen string // the sidecar's address
	Launch Launcher
	Logger *slog.Logger // for the sidecar
}

// Pair is two sites with automatic failover, behind a sidecar.
type Pair struct {
	launch  Launcher
	front   net.Listener
	sidecar *sidecar.Sidecar
	witness http.Server
	ports   *loopback.Held
	serving sync.WaitGroup

	mu     sync.Mutex
	sites  [2]Site
	active int // the index of the site that was last seen serving
}

// Start returns a Pair once it is protected by automatic failover.
func Start(ctx context.Context, o Options) (p *Pair, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	p = &Pair{launch: o.Launch, witness: http.Server{Handler: witness.NewMemory(), ReadHeaderTimeout: time.Minute}}
	if p.front, err = net.Listen("tcp", o.Listen); err != nil {
		return nil, fmt.Errorf("the sidecar needs another listen address: %w", err)
	}
	if p.ports, err = loopback.Hold(2 * SiteAddresses); err != nil {
		return nil, errors.Join(err, p.front.Close())
	}
	if err := p.start(ctx, o); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func (p *Pair) start(ctx context.Context, o Options) (err error) {
	if err := p.configure(o.Dir); err != nil {
		return err
	}
	var urls []string
	for _, n := range p.all() {
		urls = append(urls, n.AMQP)
	}
	if p.sidecar, err = sidecar.New(sidecar.Options{URLs: urls, Logger: o.Logger}); err != nil {
		return err
	}
	p.serving.Go(func() { _ = p.sidecar.Serve(p.front) })
	if err := p.all().Start(p.launch); err != nil {
		return err
	}
	err = Await(ctx, "automatic failover is enabled", func() error { // a new cluster may refuse at first
		if err := p.all().Check(ctx, "ready"); err != nil {
			return err
		}
		return p.sites[0][0].send(ctx, http.MethodPost, "/api/link/failover/enable", api.FailoverChange{})
	})
	if err != nil {
		return err
	}
	return p.awaitProtected(ctx)
}

// configure starts the witness, and sets the nodes' flags.
func (p *Pair) configure(dir string) error {
	token := filepath.Join(dir, "token")
	if err := os.WriteFile(token, []byte(rand.Text()+"\n"), 0o600); err != nil {
		return err
	}
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	p.serving.Go(func() { _ = p.witness.Serve(port) })
	flags := []string{"--link-fence-token-file", token, "--witness", "consul+http://" + port.Addr().String() + "/pair"}
	p.sites[0] = NewSite(siteNames[0], dir, p.ports.Addresses[:SiteAddresses], flags...)
	var links []string
	for _, n := range p.sites[0] {
		links = append(links, n.link)
	}
	flags = append(flags, "--standby", "--link-source", strings.Join(links, ","), "--link-token-file", token)
	p.sites[1] = NewSite(siteNames[1], dir, p.ports.Addresses[SiteAddresses:], flags...)
	for _, n := range p.all() {
		n.flags = append(n.flags, "--link", n.link)
	}
	return nil
}

func (p *Pair) all() Site     { return slices.Concat(p.sites[:]...) }
func (p *Pair) primary() Site { return p.sites[p.active] }
func (p *Pair) standby() Site { return p.sites[1-p.active] }

// URL returns the sidecar's URL, with the login of guest.
func (p *Pair) URL() string { return "amqp://guest:guest@" + p.front.Addr().String() + "/" }

// AdminAddress returns the HOST:PORT of the HTTP API at a running node of the active site.
func (p *Pair) AdminAddress() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := slices.Concat(p.primary().running(), p.standby())[0] // a failover may have timed out
	return strings.TrimPrefix(n.admin.URL, "http://")
}

// findActive records which site serves clients at all its running nodes.
func (p *Pair) findActive(ctx context.Context) (problems error) {
	for i, s := range p.sites {
		err := s.Check(ctx, "active")
		if err == nil && len(s.running()) > 0 {
			p.active = i
			return nil
		}
		problems = errors.Join(problems, err)
	}
	return errors.Join(errors.New("no site is active"), problems)
}

func (p *Pair) awaitActive(ctx context.Context) error {
	return Await(ctx, "a site serves clients", func() error { return p.findActive(ctx) })
}

// awaitProtected waits until the standby could take over, by itself or in a switchover.
func (p *Pair) awaitProtected(ctx context.Context) error {
	return Await(ctx, "the pair is protected", func() error {
		if err := errors.Join(p.findActive(ctx), p.all().Check(ctx, "ready")); err != nil {
			return err
		}
		for _, n := range p.all().running() {
			var plan api.LinkPlan
			if err := n.Get(ctx, "/api/link/plan", &plan); err != nil {
				return err
			}
			switch {
			case plan.Failover == nil:
				return fmt.Errorf("automatic failover is off at %s", n.Name)
			case !plan.Failover.Protected:
				return errors.New(plan.Failover.Summary)
			case !plan.Planned && slices.Contains(p.standby(), n):
				return errors.New(strings.Join(plan.Missing, " "))
			}
		}
		return nil
	})
}

// Close stops the sidecar, the nodes and the witness.
func (p *Pair) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sidecar != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = p.sidecar.Shutdown(ctx) // the messages are discarded anyway
	}
	_ = p.front.Close()
	p.all().Close()
	p.launch = nil
	_ = p.witness.Close()
	p.serving.Wait()
	p.ports.Release()
}
