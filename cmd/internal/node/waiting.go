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

// waitingPort serves the admin port while a rejoin converts the data directory, or damage delays the start, before the node
// exists. The other ports stay closed, so that clients try their next address at once.
type waitingPort struct {
	o       *Options
	handler swappableHandler
	server  *http.Server // nil until the port is open
	serving sync.WaitGroup
}

// explain makes the admin port answer with a reason why the node does not serve. The first call opens
// the port.
func (p *waitingPort) explain(reason string) {
	page := startingPage(reason, nil)
	if p.handler.now.Swap(&page) != nil || p.o.Config.Admin == "" {
		return
	}
	l, err := p.listen()
	if err != nil { // the start reports it again, and fails
		p.o.Logger.Warn("cannot open the admin port", "error", err)
		return
	}
	p.serving.Go(func() {
		defer panics.Recover(p.o.Logger, panics.Request, nil)
		if err := p.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			p.o.Logger.Warn("cannot serve the admin port", "error", err)
		}
	})
}

func (p *waitingPort) listen() (l net.Listener, err error) {
	cfg := &p.o.Config
	var secure *tls.Config
	if cfg.AdminTLSCert != "" {
		if secure, err = certs.Server(certs.Files{Cert: cfg.AdminTLSCert, Key: cfg.AdminTLSKey}, p.o.Logger); err != nil {
			return nil, err
		}
		restrictTLS(cfg, "admin-tls-cert", secure)
	}
	if l, err = p.o.host().Listen("tcp", cfg.Admin); err != nil {
		return nil, err
	}
	open := new(listener.Count)
	p.server = &http.Server{
		Handler: admin.Below(cfg.PathPrefix(), &p.handler), ConnState: open.Note,
		ReadHeaderTimeout: httpHeaderTimeout, ReadTimeout: httpReadTimeout, IdleTimeout: httpIdleTimeout,
		ErrorLog: log.New(httpErrorLog{p.o.Logger}, "", 0),
	}
	share := descriptors.Of(listener.FilesMax()).Admin
	l = listener.New(l, listener.Options{Open: open.Open, Max: func() int { return share }, Displace: open.Displace, Logger: p.o.Logger})
	if secure != nil {
		l = tls.NewListener(l, secure)
	}
	return l, nil
}

// close frees the admin port for the node.
func (p *waitingPort) close() {
	if p.server != nil {
		_ = p.server.Close() // nothing depends on the result
	}
	p.serving.Wait()
}
