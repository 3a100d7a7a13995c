package siterepair

import (
	"bytes"
	"context"
	"crypto/sha256"
	"net/http"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	pathRead    = "/link/v1/repair/read"
	pathCollect = "/link/v1/repair/collect"

	pageTimeout = 10 * time.Second
	nameTimeout = time.Second
	// responseBytes exceeds the largest message.
	responseBytes = 1 << 30
)

// Options configure a Service.
type Options struct {
	Groups *groups.Set
	// Primary returns the id of the cluster whose history this one has, which may be its own. It returns "" if the sites'
	// histories may differ, because one number could then name two messages.
	Primary func() string
	// HasStandby reports whether a standby that knows about repairs is connected to this node.
	HasStandby func() bool
	// Sources returns the nodes of a standby's primary, and Call calls one. Both are used only at a standby.
	Sources func() []link.SourceNode
	Call    func(ctx context.Context, address, path string, request, response any) error
}

// Service implements groups.OtherSite, and answers the other sites.
type Service struct {
	o      Options
	orders chan order

	mu      sync.Mutex
	awaited map[string]chan page // by order.ID
}

// New returns a Service, and makes it the groups' last source of repairs.
func New(o Options) *Service {
	s := &Service{o: o, orders: make(chan order), awaited: map[string]chan page{}}
	pageQuery.Serve(o.Groups, readPage)
	o.Groups.UseOtherSite(s)
	return s
}

// AddRoutes serves the standbys.
func (s *Service) AddRoutes(port *source.Server) {
	port.HandleReading("POST "+pathRead, s.serveRead)
	port.HandleFencing("POST "+pathCollect, s.serveCollect) // a token that may only read must not supply bodies
}

// Contents implements groups.OtherSite.
func (s *Service) Contents(ctx context.Context, group uint64, contents []message.Part) (list [][]byte) {
	if !s.available() {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	names := namesOf(limited, s.o.Groups, group, contents)
	if len(names) == 0 {
		return nil
	}
	data, _ := s.fetch(ctx, request{Group: group, Names: names})
	for _, name := range names {
		if int(name.Size) > len(data) {
			break
		}
		list = append(list, data[:name.Size:name.Size])
		data = data[name.Size:]
	}
	return list
}

// Stream implements groups.OtherSite.
func (s *Service) Stream(ctx context.Context, group, stream, from, to uint64) (data []byte, later bool) {
	lost := false
	if s.available() {
		data, lost = s.fetch(ctx, request{Group: group, Stream: stream, From: from, To: to})
	}
	// A standby that gave the messages up on silence would count as complete, and take over without them.
	return data, !lost && s.o.Groups.IsStandby() && len(s.o.Sources()) > 0
}

// available reports whether a request is worth the wait.
func (s *Service) available() bool {
	if s.o.Groups.IsStandby() {
		return len(s.answering()) > 0
	}
	return s.o.HasStandby()
}

// answering returns the nodes of a standby's primary that have answered their last heartbeat.
func (s *Service) answering() (nodes []link.SourceNode) {
	for _, n := range s.o.Sources() {
		if n.Error == "" && n.Cluster != "" {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// fetch returns the whole response to a request, or else nil and page.Lost.
func (s *Service) fetch(ctx context.Context, q request) (data []byte, lost bool) {
	for q.Primary = s.o.Primary(); q.Primary != "" && len(data) < responseBytes; q.Skip = len(data) {
		p := s.fetchPage(ctx, q)
		data = append(data, p.Data...)
		if p.More && len(p.Data) > 0 {
			continue
		}
		if sum := sha256.Sum256(data); bytes.Equal(sum[:], p.Sum) {
			return data, p.Lost
		}
		break
	}
	return nil, false
}

func (s *Service) fetchPage(ctx context.Context, q request) page {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	if !s.o.Groups.IsStandby() {
		return s.askStandby(ctx, q)
	}
	for _, n := range s.answering() {
		var p page
		if s.o.Call(ctx, n.Address, pathRead, q, &p) == nil && (len(p.Data) > 0 || p.Lost) {
			return p
		}
	}
	return page{}
}

// read answers another site's request.
func (s *Service) read(ctx context.Context, q request) page {
	if q.Primary == "" || q.Primary != s.o.Primary() {
		return page{}
	}
	p, _ := pageQuery.Ask(ctx, s.o.Groups, q.Group, q) // the other site asks again later
	return p
}

func (s *Service) serveRead(w http.ResponseWriter, r *http.Request, _ bool) {
	var q request
	if err := wire.ReadJSON(r.Body, &q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	wire.WriteJSON(w, http.StatusOK, s.read(ctx, q))
}
