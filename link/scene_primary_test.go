package link

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/internal/duplex"
	"github.com/understudy-mq/understudy/link/wire"
)

// The snapshot has two ranges.
var (
	scriptedContent = strings.Repeat("a", seedChunk) + "b"
	scriptedFile    = wire.SeedFile{Bytes: seedChunk + 1, SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(scriptedContent)))}
)

// RoundTrip plays the primary. It notes each request by the last part of its path.
func (s *scene) RoundTrip(r *http.Request) (*http.Response, error) {
	s.Note(cmp.Or(facts.If(r.Method == http.MethodGet, "range"), filepath.Base(r.URL.Path)), r.URL.Host)
	if host, down := s.flag("down"); down && (host == "" || string(host) == r.URL.Host) {
		return nil, errors.New("down")
	}
	w := httptest.NewRecorder()
	switch {
	case s.is("refuses"):
		wire.WriteJSON(w, int(s.value("refuses", "").Number()), wire.Refusal{Reason: "no"})
	case r.URL.Path == wire.PathRead:
		return s.answerRead(r)
	case r.Method == http.MethodGet:
		s.answerRange(w, r)
	default:
		wire.WriteJSON(w, http.StatusOK, s.answerCall(r))
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (s *scene) primaryID() string {
	return strings.TrimPrefix(string(s.value("cluster", "primary")), "none")
}

func requestOf[T any](r *http.Request) (q T) {
	_ = wire.ReadJSON(r.Body, &q)
	return q
}

func (s *scene) answerCall(r *http.Request) any {
	files := int(s.value("files", "1").Number())
	switch r.URL.Path {
	case wire.PathBeat:
		q, a := requestOf[wire.Beat](r), wire.BeatAnswer{Cluster: s.primaryID()}
		s.Note("positions", len(q.Positions), len(q.Remote))
		s.Note("tells", q.Level, q.Site, string(q.Failover), q.Encrypted)
		if s.is("clients") {
			a.Clients, a.Failover = q.Clients, q.Failover
		}
		return a
	case wire.PathFence:
		s.Note("cuts", len(requestOf[wire.Fence](r).Cuts))
		return wire.FenceAnswer{Fenced: !s.is("unfenced"), Cluster: string(s.value("cluster", ""))}
	case wire.PathRewind:
		return wire.Rewind{Cluster: s.primaryID(), Cuts: make([]wire.Cut, files)}
	case wire.PathSeed:
		if s.is("measures") {
			task.Sleep(r.Context(), time.Second)
			files = 0
		}
		return wire.Seed{ID: "seed", Cluster: s.primaryID(), Files: slices.Repeat([]wire.SeedFile{scriptedFile}, files)}
	}
	s.Note(map[bool]string{true: "undo", false: "switch"}[requestOf[wire.Drain](r).Cancelled])
	return wire.DrainAnswer{}
}

// answerRange always serves the first range.
func (s *scene) answerRange(w http.ResponseWriter, r *http.Request) {
	if status, set := s.flag("range-status"); set && !strings.HasPrefix(r.Header.Get("Range"), "bytes=0-") {
		task.Sleep(r.Context(), time.Millisecond)
		w.WriteHeader(int(status.Number()))
		return
	}
	http.ServeContent(w, r, "", time.Time{}, strings.NewReader(facts.If(s.is("bad-ranges"), "x")+scriptedContent))
}

// answerRead sends the entries 2 and 3, of which the second may be bad. A later read waits for a second.
func (s *scene) answerRead(r *http.Request) (*http.Response, error) {
	head := wire.Head{Status: wire.Entries, Cluster: s.primaryID(), Applied: 3}
	for s.is("status") && head.Status.String() != string(s.value("status", "")) {
		head.Status++
	}
	if s.is("revived-primary") {
		head.Generation.Number++
	}
	var body bytes.Buffer
	out, at := wire.NewWriter(&body, head), requestOf[wire.ReadRequest](r).After.Position
	if at.Index >= 3 && !task.Sleep(r.Context(), time.Second) {
		return nil, r.Context().Err()
	}
	for head.Status == wire.Entries && at.Index < 3 {
		bad := facts.If(at.Index == 2, s.value("bad-entry", ""))
		at.Index += map[string]uint64{"index": 1}[bad]
		at = at.Next(2-map[string]uint64{"term": 1}[bad], []byte("data"))
		_ = out.Item(wire.Item{Position: at, Data: []byte("data" + facts.If(bad == "hash", "!"))})
	}
	_ = out.End()
	if s.is("streams") && r.Header.Get("Upgrade") != "" {
		idle, _ := io.Pipe()
		return &http.Response{
			StatusCode: http.StatusSwitchingProtocols, Header: http.Header{duplex.ReceivingHeader: {facts.If(!s.is("older"), "yes")}},
			Body: scriptedStream{io.MultiReader(&body, idle), idle, s},
		}, nil
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(&body)}, nil
}

type scriptedStream struct {
	io.Reader
	io.Closer
	s *scene
}

func (x scriptedStream) Write(b []byte) (int, error) {
	if x.s.is("down") {
		return 0, io.ErrClosedPipe
	}
	x.s.Note("ack")
	return len(b), nil
}
