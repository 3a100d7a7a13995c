package spans

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// bodyMax limits the decompressed size of a request.
const bodyMax = 64 << 20

// Receiver is an OTLP server that keeps spans in memory.
type Receiver struct {
	server *http.Server
	url    string

	mu    sync.Mutex
	spans []Span
	raw   [][]byte
	more  chan struct{} // closed when more spans arrive
	fault http.Handler
}

// Listen serves an address, such as 127.0.0.1:0.
func Listen(address string) (*Receiver, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("receive spans: %w", err)
	}
	r := &Receiver{url: "http://" + l.Addr().String(), more: make(chan struct{})}
	rpc := grpc.NewServer()
	collector.RegisterTraceServiceServer(rpc, service{r: r})
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/traces", r.take)
	mux.HandleFunc("POST /opentelemetry.proto.collector.trace.v1.TraceService/Export", rpc.ServeHTTP)
	r.server = &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, Protocols: new(http.Protocols)}
	r.server.Protocols.SetHTTP1(true)
	r.server.Protocols.SetUnencryptedHTTP2(true) // for gRPC
	go func() { _ = r.server.Serve(l) }()        // it ends with Close
	return r, nil
}

// URL returns the value for a node's --otlp-endpoint.
func (r *Receiver) URL() string { return r.url }

// Close stops the server, and aborts running requests.
func (r *Receiver) Close() error { return r.server.Close() }

// Fail passes all requests to h instead of storing their spans, until Fail(nil).
func (r *Receiver) Fail(h http.Handler) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = h
}

func (r *Receiver) take(w http.ResponseWriter, q *http.Request) {
	r.mu.Lock()
	fault := r.fault
	r.mu.Unlock()
	if fault != nil {
		fault.ServeHTTP(w, q)
		return
	}
	var body io.Reader = q.Body
	var err error
	if q.Header.Get("Content-Encoding") == "gzip" {
		body, err = gzip.NewReader(body)
	}
	var raw []byte
	var x collector.ExportTraceServiceRequest
	if err == nil {
		raw, err = io.ReadAll(io.LimitReader(body, bodyMax))
	}
	if err == nil {
		err = proto.Unmarshal(raw, &x)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	r.add(raw, &x)
	w.Header().Set("Content-Type", "application/x-protobuf") // an empty response message has no bytes
}

// service takes spans over gRPC.
type service struct {
	collector.UnimplementedTraceServiceServer
	r *Receiver
}

func (s service) Export(_ context.Context, x *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	raw, err := proto.Marshal(x)
	if err != nil {
		return nil, err
	}
	s.r.add(raw, x)
	return &collector.ExportTraceServiceResponse{}, nil
}

func (r *Receiver) add(raw []byte, x *collector.ExportTraceServiceRequest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.raw = append(r.raw, raw)
	for _, of := range x.ResourceSpans {
		resource := valuesOf(of.Resource.GetAttributes())
		for _, scope := range of.ScopeSpans {
			for _, s := range scope.Spans {
				r.spans = append(r.spans, spanOf(s, resource))
			}
		}
	}
	close(r.more)
	r.more = make(chan struct{})
}

// Spans returns all received spans, in order of arrival.
func (r *Receiver) Spans() []Span {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.spans)
}

// Raw returns the decompressed bodies of the received requests.
func (r *Receiver) Raw() [][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.raw)
}

// Await waits until enough returns true for the received spans, and returns them. It fails only if
// ctx ends.
func (r *Receiver) Await(ctx context.Context, enough func([]Span) bool) ([]Span, error) {
	for {
		r.mu.Lock()
		all, more := slices.Clone(r.spans), r.more
		r.mu.Unlock()
		if enough(all) {
			return all, nil
		}
		select {
		case <-more:
		case <-ctx.Done():
			return all, ctx.Err()
		}
	}
}
