package daemon

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// sidecarCheckTimeout is how long a check looks for a node. It is below the timeout of understudy health.
const sidecarCheckTimeout = 4 * time.Second

// sidecarOwnBytes is the memory that the Go runtime may use beyond twice the memory limit.
const sidecarOwnBytes = 16 << 20

// SidecarOptions configure RunSidecar.
type SidecarOptions struct {
	sidecar.Options
	Listen      string
	Metrics     string // "" is off
	Files       certs.Files
	StopTimeout time.Duration
}

// RunSidecar tunes the Go runtime, and runs a sidecar until a signal stops it.
func RunSidecar(o SidecarOptions) error {
	process.CrashBySignal()
	process.SampleHeapRarely()
	if os.Getenv("GOGC") == "" {
		process.TuneSmallGC()
	}
	if os.Getenv("GOMEMLIMIT") == "" { // garbage must not take the process beyond the size that the manual gives
		debug.SetMemoryLimit(2*min(o.MemoryLimit, 1<<50) + sidecarOwnBytes)
	}
	signal.Ignore(syscall.SIGHUP) // hooks that renew certificates send it
	go logViolations(o.Logger)
	return runSidecar(o, process.StopSignals())
}

func runSidecar(o SidecarOptions, signals <-chan os.Signal) error {
	if err := o.loadTLS(); err != nil {
		return console.Usage(err)
	}
	s, err := sidecar.New(o.Options)
	if err != nil {
		return console.Usage(err)
	}
	l, err := net.Listen("tcp", o.Listen)
	if err != nil {
		return fmt.Errorf("%w: choose another address with --listen", err)
	}
	defer l.Close()
	if o.Metrics != "" {
		port, err := net.Listen("tcp", o.Metrics)
		if err != nil {
			return fmt.Errorf("%w: choose another address with --metrics", err)
		}
		web := &http.Server{Handler: sidecarRoutes(s), ReadTimeout: time.Minute, WriteTimeout: time.Minute, MaxHeaderBytes: 16 << 10}
		defer web.Close()
		go func() { _ = web.Serve(port) }()
	}
	if !l.Addr().(*net.TCPAddr).IP.IsLoopback() {
		o.Logger.Warn("other hosts can reach the sidecar: their passwords arrive without TLS, "+
			"and their connections to the sidecar are not protected", "listen", o.Listen)
	}
	failed := make(chan error, 1)
	go func() { failed <- s.Serve(l) }()
	fmt.Printf("ready: sidecar at amqp://%s\n", l.Addr())
	notify("READY=1")
	running, stop := context.WithCancel(context.Background())
	go logFirstCheck(running, s, o.Logger)
	select {
	case <-signals:
	case err = <-failed:
	}
	stop()
	return errors.Join(err, stopSidecar(s, o, signals))
}

// loadTLS reads the TLS files, if there are any.
func (o *SidecarOptions) loadTLS() error {
	if o.Files == (certs.Files{}) {
		return nil
	}
	if (o.Files.Cert == "") != (o.Files.Key == "") {
		return errors.New("give both --tls-cert and --tls-key, or neither")
	}
	current, err := certs.Verifying(o.Files, o.Logger)
	if err != nil {
		return err
	}
	o.TLS = current("")
	o.RootCAs = func() *x509.CertPool { return current("").RootCAs }
	if o.Files.Cert != "" {
		o.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &current("").Certificates[0], nil
		}
	}
	return nil
}

func checkSidecar(ctx context.Context, s *sidecar.Sidecar) error {
	ctx, cancel := context.WithTimeout(ctx, sidecarCheckTimeout)
	defer cancel()
	return s.Check(ctx)
}

func logFirstCheck(ctx context.Context, s *sidecar.Sidecar, log *slog.Logger) {
	if err := checkSidecar(ctx, s); err == nil {
		log.Info("a node accepts connections")
	} else if ctx.Err() == nil {
		log.Warn("applications will wait for a node: check --to and the cluster", "reason", err)
	}
}

// stopSidecar stops a sidecar gracefully, until the timeout or a second signal.
func stopSidecar(s *sidecar.Sidecar, o SidecarOptions, signals <-chan os.Signal) error {
	notify(extendTimeout(o.StopTimeout+extension) + "STOPPING=1")
	ctx, cancel := context.WithTimeout(context.Background(), o.StopTimeout)
	defer cancel()
	go func() {
		select {
		case <-signals:
			cancel()
		case <-ctx.Done():
		}
	}()
	stats := s.Stats()
	o.Logger.Info("stopping once the applications have closed their connections; a second signal stops at once",
		"connections", stats.Protected+stats.Unprotected, "timeout", o.StopTimeout.String())
	err := s.Drain(ctx)
	if stats.Discarded > 0 {
		err = errors.Join(err, fmt.Errorf("%d publishes were discarded before the stop: see the log", stats.Discarded))
	}
	if err == nil {
		o.Logger.Info("stopped")
	}
	return err
}
