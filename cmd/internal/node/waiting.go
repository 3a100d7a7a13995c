package node

import (
	"crypto/tls"
	"errors"
	"log"
	"net"
	"net/http"
	"sync"

	"github.com/understudy-mq/understudy/amqp/listener"
	"github.com/understudy-mq/understudy/cmd/internal/admin"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/descriptors"
	"github.com/understudy-mq/understudy/internal/panics"
)

// waitingPort serves the admin port and the metrics port before the node exists: while it looks for its role, a rejoin converts
// the data directory, or damage delays the start. The other ports stay closed, so that clients try their next
// address at once.
type waitingPort struct {
	o       *Options
	handler swappableHandler
	stops   []func()
}

// explain makes the ports answer with a reason why the node does not serve. The first call opens them.
func (p *waitingPort) explain(reason string) {
	page := startingPage(reason, nil)
	if p.handler.now.Swap(&page) != nil {
		return
	}
	cfg := &p.o.Config
	secure, err := p.adminTLS()
	if err == nil {
		err = p.open(cfg.Admin, admin.Below(cfg.PathPrefix(), &p.handler), secure)
	}
	// An orchestrator would kill a node whose liveness probe gets no answer.
	if err = errors.Join(err, p.open(cfg.Metrics, &p.handler, nil)); err != nil { // the start reports it again, and fails
		p.o.Logger.Warn("cannot open the admin port or the metrics port", "error", err)
	}
}

func (p *waitingPort) adminTLS() (secure *tls.Config, err error) {
	cfg := &p.o.Config
	if cfg.AdminTLSCert == "" {
		return nil, nil
	}
	if secure, err = certs.Server(certs.Files{Cert: cfg.AdminTLSCert, Key: cfg.AdminTLSKey}, p.o.Logger); err == nil {
		restrictTLS(cfg.RabbitMQ, "admin-tls-cert", secure)
	}
	return secure, err
}

func (p *waitingPort) open(address string, h http.Handler, secure *tls.Config) error {
	if address == "" {
		return nil
	}
	l, err := p.o.host().Listen("tcp", address)
	if err == nil {
		p.stops = append(p.stops, p.serve(l, h, secure))
	}
	return err
}

// serve serves a listener until stop is called.
func (p *waitingPort) serve(l net.Listener, h http.Handler, secure *tls.Config) (stop func()) {
	open := new(listener.Count)
	server := &http.Server{
		Handler: h, ConnState: open.Note,
		ReadHeaderTimeout: httpHeaderTimeout, ReadTimeout: httpReadTimeout, IdleTimeout: httpIdleTimeout,
		ErrorLog: log.New(httpErrorLog{p.o.Logger}, "", 0),
	}
	share := descriptors.Of(listener.FilesMax()).Admin
	l = listener.New(l, listener.Options{Open: open.Open, Max: func() int { return share }, Displace: open.Displace, Logger: p.o.Logger})
	if secure != nil {
		l = tls.NewListener(l, secure)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		defer panics.Recover(p.o.Logger, panics.Request, nil)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			p.o.Logger.Warn("cannot serve a port", "error", err)
		}
	})
	return func() {
		_ = server.Close() // nothing depends on the result
		serving.Wait()
	}
}

// close frees the ports for the node.
func (p *waitingPort) close() {
	for _, stop := range p.stops {
		stop()
	}
}
