package autobackup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

// thisNode is the address under which a backup reads from its own node. It is never dialled.
const thisNode = "this-node"

// heartbeatMethod passes a backup's heartbeat, in JSON, to another node. That node then retains its
// log too, and can resume the backup.
var heartbeatMethod = peer.Method[[]byte, peer.None]{Name: "backup-heartbeat", Prefixed: true, Timeout: 500 * time.Millisecond}

// runOptions returns the options of a backup that reads from this node.
func (s *Service) runOptions(to backup.Recipients, onHeartbeat func(context.Context, *wire.Beat)) backup.RunOptions {
	return backup.RunOptions{
		Sources:   []string{thisNode},
		Transport: localTransport{s, onHeartbeat},
		EncryptTo: to,
		Version:   s.o.Version,
		Logger:    s.o.Logger,
		Pace:      backup.DefaultPace,
	}
}

// shareHeartbeat sends a heartbeat to the other nodes, and ignores failures.
func (s *Service) shareHeartbeat(ctx context.Context, b *wire.Beat) {
	shared := *b
	shared.Prove = nil
	heartbeatMethod.CallAll(ctx, s.o.Groups.Peers(), s.otherNodes(), []byte(encode(shared)))
}

func (s *Service) otherNodes() []uint64 {
	return slices.DeleteFunc(s.o.Groups.Members(), func(id uint64) bool { return id == s.o.Groups.Self() })
}

func (s *Service) answerHeartbeat(body []byte) (none peer.None) {
	r, err := http.NewRequestWithContext(context.Background(), http.MethodPost, wire.PathBeat, bytes.NewReader(body))
	if err != nil {
		return none
	}
	if response, err := s.serve(r); err == nil {
		_ = response.Body.Close()
	}
	return none
}

// release ends all nodes' log retention for a backup. A node that misses this retains its log up to
// its limits.
func (s *Service) release(ctx context.Context, id string) {
	if id != "" {
		_, _ = link.NewTapThrough(localTransport{s, s.shareHeartbeat}, id).Beat(context.WithoutCancel(ctx), thisNode, wire.Beat{Done: true})
	}
}

// localTransport passes a backup's requests to its own node, without a port.
type localTransport struct {
	s           *Service
	onHeartbeat func(context.Context, *wire.Beat) // may change the heartbeat
}

// RoundTrip implements http.RoundTripper.
func (t localTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	if r.URL.Path == wire.PathBeat {
		var b wire.Beat
		if err := wire.ReadJSON(r.Body, &b); err != nil {
			return nil, err
		}
		t.onHeartbeat(r.Context(), &b)
		r.Body = io.NopCloser(strings.NewReader(encode(b)))
	}
	return t.s.serve(r)
}

// serve runs the handler of this node's log, and streams its response.
func (s *Service) serve(r *http.Request) (*http.Response, error) {
	handler := s.log.Load()
	if handler == nil {
		return nil, errors.New("the node is starting")
	}
	out, in := io.Pipe()
	w := &pipedResponse{body: in, header: http.Header{}, status: make(chan int, 1)}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err := panics.Try(s.o.Logger, panics.Link, func() error {
			(*handler).ServeHTTP(w, r)
			return r.Context().Err()
		})
		w.WriteHeader(http.StatusServiceUnavailable) // takes effect only if the handler has sent nothing
		_ = in.CloseWithError(err)
	}()
	return &http.Response{StatusCode: <-w.status, Header: http.Header{}, Body: pipedBody{out, ended}}, nil
}

// pipedResponse is an http.ResponseWriter that writes to a pipe. It drops the headers.
type pipedResponse struct {
	body   io.Writer
	header http.Header
	status chan int
	once   sync.Once
}

func (w *pipedResponse) Header() http.Header { return w.header }

func (w *pipedResponse) WriteHeader(status int) {
	w.once.Do(func() { w.status <- status })
}

func (w *pipedResponse) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(b)
}

// pipedBody is the body of a pipedResponse.
type pipedBody struct {
	*io.PipeReader
	ended <-chan struct{}
}

// Close waits for the handler, so that none reads the log after the node has stopped.
func (b pipedBody) Close() error {
	err := b.PipeReader.Close()
	<-b.ended
	return err
}
