package rejoin

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	offerInterval = 500 * time.Millisecond
	callTimeout   = 5 * time.Second
	// repickTimeout is how long the first attempt at a rejoin may show no progress before a new one
	// replaces it.
	repickTimeout = time.Minute
)

// Options connect a Service to its node.
type Options struct {
	Config  config.Config
	Primary startup.Primary // from the node's plan
	Host    platform.Host
	Dir     *datadir.Dir
	Groups  *groups.Set
	Members Members
	Keys    *pairing.Keyring
	Logger  *slog.Logger
	// LinkAddress is the address on which the link port listens, "" if it is closed.
	LinkAddress string
	// Automatic reports whether automatic failover is enabled.
	Automatic func() bool
	Name      func() string // returns the setting site-name
	Ready     func() error
	Restart   func()
	Audit     func(audit.Event)
	// Lossless reports whether this cluster has every message that its former primary has confirmed.
	// HeardLossless is called on the former primary when the promoted cluster says so.
	Lossless      func() bool
	HeardLossless func()
	// Refusal returns why this cluster may not act as the primary, or nil.
	Refusal func() error
	// Pair returns the id of the witness's series of records, which each claim extends.
	Pair func() string
	// MissesCuts reports whether this cluster has lost entries that the promoted one has replicated.
	MissesCuts func(ctx context.Context, promoted string, cuts []wire.Position) bool
	// Yield fences this cluster in favour of a revived one.
	Yield func(context.Context, entry.Generation) error
	// Introduce adopts the keys of both sites, and returns this node's key and link address.
	Introduce func(api.Pair) (api.PairNode, error)
	// RepickAfter replaces repickTimeout in tests.
	RepickAfter time.Duration
}

// Service does one node's share of a rejoin, on the promoted cluster or on the former primary.
type Service struct {
	o        Options
	groups   *groups.Set
	roster   *roster.Store
	log      *slog.Logger
	joined   *record              // the plan by which this node came to its cluster, or nil
	added    map[uint64]time.Time // when addMembers added each node
	caller   *link.Caller
	pinned   *link.Caller // for the paired site
	local    *link.Caller // for this site, unless it is paired
	undone   bool         // see reply.Undone
	accepted chan struct{}
	leaving  longlock.Mutex // held while a plan is accepted
	running  atomic.Bool    // the tasks have begun, so the node's other parts may be used

	// heartbeat is the newest unprocessed progress report from the new standby's first node.
	heartbeat atomic.Pointer[heartbeat]
}

// New returns a Service. Errors: the link's certificates or the node's record cannot be read.
func New(o Options) (*Service, error) {
	s, err := newCaller(o)
	if err == nil {
		s.roster = roster.NewStore(o.Groups)
		linkAddressMethod.Serve(o.Groups.Peers(), func(peer.None) []byte { return []byte(s.linkAddress()) })
		inheritMethod.Serve(o.Groups.Peers(), s.shareAddresses)
	}
	return s, err
}

// newCaller returns a Service that serves no requests from other members, and so works without
// Options.Groups.
func newCaller(o Options) (*Service, error) {
	o.RepickAfter = cmp.Or(o.RepickAfter, repickTimeout)
	s := &Service{o: o, groups: o.Groups, log: o.Logger, accepted: make(chan struct{}), added: map[uint64]time.Time{}}
	r, err := readRecord(o.Dir)
	if err != nil {
		return nil, err
	}
	if r != nil && r.Plan.Standby == o.Dir.Identity().ClusterID {
		s.joined = r
	}
	s.undone = r != nil && r.Undone != ""
	secure, err := standby.ClientTLS(tlsFiles(&o.Config), o.Logger)
	if err != nil {
		return nil, err
	}
	s.caller = link.NewCaller(o.Host, tokenFile(&o.Config), secure)
	s.local = link.NewCaller(o.Host, o.Config.LinkFenceTokenFile, secure)
	s.pinned = link.NewCaller(o.Host, "", o.Keys.ClientTLS())
	return s, nil
}

func (s *Service) closeCallers() {
	s.caller.Close()
	s.pinned.Close()
	s.local.Close()
}

func tlsFiles(c *config.Config) certs.Files {
	return certs.Files{Cert: c.LinkTLSCert, Key: c.LinkTLSKey, CA: c.LinkTLSCA}
}

// tokenFile returns the file with the token to present to the other site. A cluster that has only
// been a primary has no such setting, and presents its own fence token.
func tokenFile(c *config.Config) string { return cmp.Or(c.LinkTokenFile, c.LinkFenceTokenFile) }

// Accepted is closed once this node has agreed to rejoin as a standby. The caller then stops the
// node and starts it again.
func (s *Service) Accepted() <-chan struct{} { return s.accepted }

// Tasks returns the tasks that ask nodes to rejoin, add members and remove old data.
func (s *Service) Tasks() []task.Task {
	var d driver
	step := func(ctx context.Context) error {
		s.running.Store(true)
		s.addMembers(ctx)
		s.drive(ctx, &d)
		return task.AgainIf(s.joined != nil || s.promoted()) // a rejoin depends on nodes outside this cluster
	}
	return []task.Task{
		{Name: "rejoin", Interval: offerInterval, On: s.groups.Changes(), Step: step, Close: s.closeCallers},
		{Name: "late nodes of a rejoin", Interval: lateInterval, Step: func(ctx context.Context) error {
			if s.joined == nil {
				return task.ErrDone
			}
			s.fetchLateNodes(ctx)
			return nil
		}, Close: s.closeCallers},
		{Name: "the primary's addresses", Interval: offerInterval, On: s.groups.Changes(), Step: s.inherit},
		s.rosterTask(),
		s.followTask(),
		task.Every("removal of a former primary's data", time.Hour, func(context.Context) { s.formerData().removeExpired() }),
	}
}

func (s *Service) call(ctx context.Context, address string, o offer) (r reply, err error) {
	err = s.post(ctx, address, route, o, &r)
	return r, err
}

// post sends a request to another site's link port, with the credentials for that site.
func (s *Service) post(ctx context.Context, address, path string, request, response any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	caller := s.caller
	if s.o.Keys.Applies(startup.Primary{Addresses: []string{address}, TokenFile: tokenFile(&s.o.Config), TLS: tlsFiles(&s.o.Config)}) {
		caller = s.pinned
	}
	return caller.Call(ctx, address, path, request, response)
}

// otherSite returns the link addresses of the other cluster, as far as this node knows them.
func (s *Service) otherSite() []string {
	return s.o.Keys.AddressesOf(s.o.Primary, s.roster.Read().LinksOf(s.groups.Link(groups.System).Source))
}

// linkAddressMethod asks a member for its link address.
var linkAddressMethod = peer.Method[peer.None, []byte]{Name: "link-address", Timeout: time.Second}

// linkAddress returns where the other site reaches this node's link port: a port that listens on
// every address is reached at the host of the node's peer address.
func (s *Service) linkAddress() string {
	host, port, err := net.SplitHostPort(s.o.LinkAddress)
	if err != nil {
		return ""
	}
	if name, _, _ := net.SplitHostPort(s.o.Config.Link); name != "" {
		host = name // prefer the host name, whose address may change after a restart
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host, _, _ = net.SplitHostPort(s.groups.Status(groups.System).Addresses[s.groups.Self()])
	}
	return net.JoinHostPort(host, port)
}

// links returns the link addresses of the members that answer.
func (s *Service) links(ctx context.Context) (list []string) {
	members := s.groups.Members()
	addresses, _ := linkAddressMethod.CallAll(ctx, s.groups.Peers(), members, peer.None{})
	for _, id := range members {
		if len(addresses[id]) > 0 {
			list = append(list, string(addresses[id]))
		}
	}
	return list
}
