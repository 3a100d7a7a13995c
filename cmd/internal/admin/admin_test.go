package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity"
	"github.com/understudy-mq/understudy/cmd/internal/access/identity/signin"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// fake is a node with a fixed state.
type fake struct {
	records      []audit.Event
	queues       []api.Queue
	globals      []api.GlobalParameter
	groups       []api.Group
	member       []api.Member
	nodes        []api.Node // nil means one running and one stopped node
	ready        error
	full         string   // why the node is read-only
	verb         error    // the result of every operation that changes something
	vhost        string   // the vhost that ordinary users may see
	calls        []string // the operations that were called
	certificates []api.Expiring
	sessions     []api.Session
	made         int      // the number of queue rows that were built
	ended        []string // the secrets of the logins that were ended
	open         bool     // admit callers without a password
}

func (f *fake) VhostsNamed(...string) []api.Vhost { return []api.Vhost{{Name: "/", Group: 1}} }
func (f *fake) VhostNames() []string              { return []string{"/"} }
func (f *fake) HasVhost(name string) bool         { return name == "/" }
func (f *fake) in(vhost string) []api.Queue {
	if vhost != "" && vhost != "/" {
		return nil
	}
	return f.queues
}
func (f *fake) Queue(vhost, name string, _ api.Ranges) (api.Queue, bool) {
	for _, q := range f.in(vhost) {
		if q.Name == name {
			return q, true
		}
	}
	return api.Queue{}, false
}

// PickQueues sorts by the fields of the rows. This fake matches the filters in p.Only against a
// queue's state.
func (f *fake) PickQueues(p api.QueuePick) (refs []api.QueueRef, kept, all int) {
	var rows []api.Queue
	for _, vhost := range p.Vhosts {
		for _, q := range f.in(vhost) {
			all++
			if p.Match(q.Name) && (p.Only == nil || slices.Contains(p.Only, q.State)) {
				rows = append(rows, q)
			}
		}
	}
	itself := func(rows []api.Queue) iter.Seq2[int, api.Queue] { return slices.All(rows) }
	for _, q := range sorted(rows, itself, url.Values{"sort": {p.By}, "sort_reverse": {strconv.FormatBool(p.Reverse)}}) {
		refs = append(refs, api.QueueRef{Name: q.Name, Vhost: q.Vhost})
	}
	return refs[:min(p.Max, len(refs))], len(refs), all
}
func (f *fake) ObjectTotals([]string) api.ObjectTotals { return api.ObjectTotals{} }
func (f *fake) QueuesAt(refs []api.QueueRef, spans api.Ranges) iter.Seq2[int, api.Queue] {
	return func(yield func(int, api.Queue) bool) {
		for i, ref := range refs {
			q, ok := f.Queue(ref.Vhost, ref.Name, spans)
			f.made++
			if ok && !yield(i, q) {
				return
			}
		}
	}
}
func (f *fake) Traffic([]string, api.Ranges) api.Traffic   { return api.Traffic{} }
func (f *fake) Totals([]string, api.Ranges) map[string]any { return nil }
func (f *fake) Exchanges(string, core.Selection) []api.Exchange {
	return []api.Exchange{{Vhost: "/", Type: "direct"}}
}
func (f *fake) Bindings(string, core.Selection) []api.Binding {
	return []api.Binding{
		{Destination: "a", DestinationType: "queue", Source: "x"},
		{Destination: "b", DestinationType: "queue"},
		{Destination: "a", DestinationType: "exchange"},
	}
}
func (f *fake) Consumers(string, core.Selection) []api.Consumer { return []api.Consumer{} }
func (f *fake) Name() string                                    { return api.NodeName(1) }
func (f *fake) Cluster() api.Cluster {
	return api.Cluster{ID: "c", Node: 1, Members: f.member, ReadOnly: f.full, Ready: f.ready == nil}
}
func (f *fake) Groups() []api.Group { return f.groups }
func (f *fake) Listeners() []api.Listener {
	return []api.Listener{{Protocol: "amqp", Port: 5672}}
}
func (f *fake) LoginAttempts(_ context.Context, node string) ([]api.LoginAttempts, error) {
	if node != f.Name() {
		return nil, api.NotFound{Err: errors.New("no such node")}
	}
	return []api.LoginAttempts{{Protocol: "http", All: 3, Failed: 1, Succeeded: 2}}, nil
}
func (f *fake) AwaitRecords(context.Context) error { return nil }

func (f *fake) Record(ctx context.Context, e audit.Event) {
	f.records = append(f.records, audit.CallerOf(ctx).Did(e))
}

func (f *fake) AddMember(_ context.Context, _ string, m api.NewMember) error {
	id, address := m.ID, m.Address
	return f.called("add %d=%s", id, address)
}
func (f *fake) PromoteMember(_ context.Context, _ string, id uint64) error {
	return f.called("promote %d", id)
}
func (f *fake) RemoveMember(_ context.Context, _ string, id uint64, force bool) error {
	if force {
		return f.called("remove %d by force", id)
	}
	return f.called("remove %d", id)
}
func (f *fake) TransferLeader(_ context.Context, _ string, group, id uint64) error {
	return f.called("transfer %d to %d", group, id)
}
func (f *fake) Nodes(context.Context) []api.Node {
	if f.nodes != nil {
		return f.nodes
	}
	return []api.Node{{Name: api.NodeName(1), Running: true}, {Name: api.NodeName(2)}}
}
func (f *fake) Status(context.Context) api.Status { return f.Assess() }
func (f *fake) Assess() api.Status {
	s := f.Service()
	s.Verdict = api.Critical
	s.Problems = []api.Problem{{ID: api.ProblemPanic, What: "a secret"}}
	if f.full != "" {
		s.Problems = append(s.Problems, api.Problem{ID: api.ProblemReadOnly, Node: f.Name()})
	}
	for _, m := range f.member {
		for _, alarm := range m.Alarms {
			s.Problems = append(s.Problems, api.Problem{ID: alarm, Node: api.NodeName(m.ID)})
		}
	}
	return s
}
func (f *fake) Service() api.Status {
	if f.ready != nil {
		return api.Status{Reason: f.ready.Error()}
	}
	return api.Status{Role: api.RolePrimary, Ready: true, Active: true}
}
func (f *fake) Protection(context.Context) (p api.Protection) { return p }

func (f *fake) Plan(context.Context) (p api.LinkPlan) { return p }
func (f *fake) Forget(context.Context, string) error  { return nil }
func (f *fake) Audit(_ context.Context, ask api.AuditAsk) []api.AuditLine {
	return []api.AuditLine{{Event: fmt.Sprintf("%d before %d, changes %v", ask.Count, ask.Before.UnixMilli(), ask.Changes)}}
}
func (f *fake) History(_ context.Context, from int64) api.History {
	return api.History{StepSeconds: int(from)}
}
func (f *fake) Certificates() []api.Expiring { return f.certificates }

func (f *fake) called(format string, args ...any) error {
	f.calls = append(f.calls, fmt.Sprintf(format, args...))
	return f.verb
}

func (f *fake) Upgrade(context.Context) api.Upgrade { return api.Upgrade{} }
func (f *fake) FinishUpgrade(context.Context) error { return f.called("finishes the upgrade") }

func (f *fake) Encryption(context.Context) api.Encryption           { return api.Encryption{} }
func (f *fake) BeginRewrite(context.Context, string) api.Encryption { return api.Encryption{} }

func (f *fake) MayUse(context.Context, string, string, string) []string { return []string{"read"} }
func (f *fake) MayEnter(_, vhost string) bool                           { return vhost == f.vhost }
func (f *fake) Users() []api.User {
	return []api.User{{Name: "guest", Limits: map[string]int{api.LimitChannels: 2}}, {Name: "idle"}}
}
func (f *fake) User(name string) (api.User, bool) {
	if at := slices.IndexFunc(f.Users(), func(u api.User) bool { return u.Name == name }); at >= 0 {
		return f.Users()[at], true
	}
	return api.User{}, false
}
func (f *fake) Permissions(user, vhost string) []api.Permission {
	if cmp.Or(user, "guest") != "guest" || cmp.Or(vhost, "/") != "/" {
		return []api.Permission{}
	}
	return []api.Permission{{User: "guest", Vhost: "/", Read: "r"}}
}
func (f *fake) TopicPermissions(user, vhost string) []api.TopicPermission {
	if len(f.Permissions(user, vhost)) == 0 {
		return []api.TopicPermission{}
	}
	return []api.TopicPermission{{User: "guest", Vhost: "/", Exchange: "x"}}
}
func (f *fake) PutUser(_ context.Context, by, name string, u api.NewUser) error {
	return f.called("%s puts %s %v", by, name, *u.Tags)
}
func (*fake) CheckLockout(context.Context, ...api.NewUser) error { return nil }

func (f *fake) DeleteUser(_ context.Context, by, name string) error {
	return f.called("%s deletes %s", by, name)
}
func (f *fake) SetUserLimit(_ context.Context, by, user, limit string, value int) error {
	return f.called("%s limits %s %s %d", by, user, limit, value)
}
func (f *fake) SetPermission(_ context.Context, by string, list ...api.Permission) error {
	p := list[0]
	return f.called("%s permits %v", by, p)
}
func (f *fake) ClearPermission(_ context.Context, by, user, vhost string) error {
	return f.called("%s clears %s %s", by, user, vhost)
}
func (f *fake) SetTopicPermission(_ context.Context, by string, list ...api.TopicPermission) error {
	p := list[0]
	return f.called("%s permits %v", by, p)
}
func (f *fake) ClearTopicPermission(_ context.Context, by, user, vhost, exchange string) error {
	return f.called("%s clears %s %s %q", by, user, vhost, exchange)
}

func (f *fake) login(user, password string, peer net.Addr) (api.Whoami, error) {
	tcp, ok := peer.(*net.TCPAddr)
	switch {
	case user == "early":
		return api.Whoami{}, api.Unavailable{Err: errors.New("users are not known yet")}
	case user == "plain" && password == "p":
		return api.Whoami{Name: user, Tags: []string{"impersonator"}}, nil
	case user != "guest" && password == "p": // the user's name is also its tag
		return api.Whoami{Name: user, Tags: []string{user}}, nil
	case user != "guest" || password != "guest":
		return api.Whoami{}, errors.New("bad password")
	case !ok || !tcp.IP.IsLoopback():
		return api.Whoami{}, errors.New("guest is for loopback")
	}
	return api.Whoami{Name: "guest", Tags: []string{"administrator"}}, nil
}

func (f *fake) handler() *Handler {
	return New(Options{
		State:       f,
		Cluster:     f,
		Members:     f,
		Connections: f,
		Accounts:    f,
		Policies:    f,
		Objects:     f,
		Vhosts:      f,
		Messages:    f,
		Definitions: f,
		Bridges:     f,
		Migrations:  f,
		Sessions:    f,
		Upgrades:    f,
		Encryption:  f,
		Backups:     noBackups{},
		Login:       f.login,
		Logins:      f,
		Nobody:      f.nobody,
		Health:      f,
		Metrics:     http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "metrics") }),
		SignIn:      signin.New(new(identity.OAuth)),
		Version:     "v",
		Logger:      slog.New(slog.DiscardHandler),
	})
}

// noBackups is a cluster without a plan.
type noBackups struct{ Backups }

func (noBackups) Plan() (api.BackupPlan, bool) { return api.BackupPlan{}, false }

// call sends a request as guest from loopback, unless edit says otherwise.
func (f *fake) call(method, path, body string, edit ...func(*http.Request)) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	r.RemoteAddr, r.Host = "127.0.0.1:1", "localhost"
	r.SetBasicAuth("guest", "guest")
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	for _, e := range edit {
		e(r)
	}
	w := httptest.NewRecorder()
	f.handler().ServeHTTP(w, r)
	return w
}

func TestALoginThatCannotBeCheckedIsNotRefused(t *testing.T) {
	w := (&fake{}).call("GET", "/api/queues", "", func(r *http.Request) { r.SetBasicAuth("early", "p") })
	if w.Code != 503 || w.Header().Get("Retry-After") == "" || w.Header().Get("WWW-Authenticate") != "" ||
		!strings.Contains(w.Body.String(), "users are not known yet") {
		t.Errorf("%d %v %s, want 503 with the reason and when to come again", w.Code, w.Header(), w.Body)
	}
}

func TestTheAPINeedsAPassword(t *testing.T) {
	for name, edit := range map[string]func(*http.Request){
		"no password":        func(r *http.Request) { r.Header.Del("Authorization") },
		"wrong password":     func(r *http.Request) { r.SetBasicAuth("guest", "x") },
		"guest from outside": func(r *http.Request) { r.RemoteAddr = "10.0.0.1:1" },
		"guest by a proxy":   func(r *http.Request) { r.Header.Set("X-Forwarded-For", "10.0.0.1") },
		"guest by nginx":     func(r *http.Request) { r.Header.Set("X-Real-IP", "10.0.0.1") },
		"no management tag":  func(r *http.Request) { r.SetBasicAuth("plain", "p") },
	} {
		f := &fake{}
		for _, path := range []string{"/api/queues", "/api/no-such-thing"} {
			w := f.call("GET", path, "", edit)
			if w.Code != http.StatusUnauthorized || w.Header().Get("WWW-Authenticate") != `Basic realm="RabbitMQ Management"` ||
				!strings.Contains(w.Body.String(), "not_authorized") {
				t.Errorf("%s: %s: %d %s, want 401", name, path, w.Code, w.Body)
			}
		}
		if w := f.call("DELETE", "/api/cluster/members/3", "", edit); w.Code != http.StatusUnauthorized || f.calls != nil {
			t.Errorf("%s: delete: %d, calls %v, want 401 and none", name, w.Code, f.calls)
		}
	}
}

func TestHealthAndMetricsNeedNone(t *testing.T) {
	anybody := func(r *http.Request) {
		r.Header.Del("Authorization")
		r.RemoteAddr = "10.0.0.1:1"
	}
	f := &fake{ready: errors.New("not yet")}
	for path, want := range map[string]int{"/health/live": 200, "/health/ready": 503, "/metrics": 200} {
		if w := f.call("GET", path, "", anybody); w.Code != want {
			t.Errorf("%s: %d, want %d", path, w.Code, want)
		}
	}
	f.ready = nil
	if w := f.call("GET", "/health/ready", "", anybody); w.Code != 200 {
		t.Errorf("ready: %d, want 200", w.Code)
	}
}

func TestABrowserGetsTheWebUIAndOtherClientsGetAHint(t *testing.T) {
	anybody := func(r *http.Request) {
		r.Header.Del("Authorization")
		r.Host = "10.0.0.1:15672"
	}
	w := (&fake{}).call("GET", "/", "", anybody)
	if got := w.Body.String(); w.Code != 200 || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/plain") ||
		!strings.Contains(got, "--admin-url http://10.0.0.1:15672") {
		t.Errorf("%d %v %s", w.Code, w.Header(), got)
	}
	w = (&fake{}).call("GET", "/", "", anybody, func(r *http.Request) {
		r.Header.Set("Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
	})
	if got := w.Body.String(); w.Code != 200 || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/html") ||
		!strings.Contains(got, "static/app.js") {
		t.Errorf("%d %v %s", w.Code, w.Header(), got)
	}
	for _, path := range []string{"/static/app.js", "/static/vendor/LICENSES.txt"} {
		if w := (&fake{}).call("GET", path, "", anybody); w.Code != 200 {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
}

func TestProfilesAreForLoopbackOnly(t *testing.T) {
	f := &fake{}
	if w := f.call("GET", "/debug/pprof/cmdline", ""); w.Code != 200 {
		t.Errorf("from loopback: %d, want 200", w.Code)
	}
	for from, edit := range map[string]func(*http.Request){
		"outside":        func(r *http.Request) { r.RemoteAddr = "10.0.0.1:1" },
		"a foreign page": func(r *http.Request) { r.Host = "evil.example" },
	} {
		if w := f.call("GET", "/debug/pprof/cmdline", "", edit); w.Code != 403 {
			t.Errorf("from %s: %d, want 403", from, w.Code)
		}
	}
}

func TestACrossSiteRequestChangesNothing(t *testing.T) {
	for name, edit := range map[string]func(*http.Request){
		"cross-site":     func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") },
		"another origin": func(r *http.Request) { r.Header.Set("Origin", "http://elsewhere.example") },
		"a form": func(r *http.Request) {
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Origin", "null")
		},
	} {
		f := &fake{}
		w := f.call("POST", "/api/cluster/members", `{"id":2,"address":"h:1"}`, edit)
		if (w.Code != 403 && w.Code != 415) || f.calls != nil {
			t.Errorf("%s: %d, calls %v, want a refusal and none", name, w.Code, f.calls)
		}
	}
}

func TestABodyIsAcceptedWithAnyContentType(t *testing.T) {
	// A JSON body is accepted with any content type, because curl sends that of a form by default.
	for _, kind := range []string{"", "application/json", "application/x-www-form-urlencoded", "text/plain"} {
		f := &fake{}
		w := f.call("POST", "/api/cluster/members", `{"id":2,"address":"h:1"}`, func(r *http.Request) {
			r.Header.Set("Content-Type", kind)
		})
		if w.Code/100 != 2 || f.calls == nil {
			t.Errorf("%q: %d, calls %v", kind, w.Code, f.calls)
		}
	}
}

func TestMemberVerbs(t *testing.T) {
	for _, c := range []struct{ method, path, body, call string }{
		{"POST", "/api/cluster/members", `{"id":2,"address":"h:1"}`, "add 2=h:1"},
		{"POST", "/api/cluster/members/2/promote", "", "promote 2"},
		{"DELETE", "/api/cluster/members/2", "", "remove 2"},
		{"DELETE", "/api/cluster/members/2?force=true", "", "remove 2 by force"},
		{"POST", "/api/cluster/transfer-leader", `{"group":1,"id":2}`, "transfer 1 to 2"},
		{"DELETE", "/api/connections/a%20-%3E%20b", "", "close a -> b: Closed via management plugin"},
	} {
		f := &fake{}
		if w := f.call(c.method, c.path, c.body); w.Code != 204 || len(f.calls) != 1 || f.calls[0] != c.call {
			t.Errorf("%s %s: %d, calls %v, want 204 and %q", c.method, c.path, w.Code, f.calls, c.call)
		}
	}
}

func TestRefusedVerbsSayWhyOnOneLine(t *testing.T) {
	for err, want := range map[error]int{
		error(api.Conflict{Err: errors.New("a\nb")}):    409,
		error(api.Unavailable{Err: errors.New("a\nb")}): 503,
		errors.New("a\nb"): 400,
	} {
		w := (&fake{verb: err}).call("DELETE", "/api/cluster/members/2", "")
		if w.Code != want || !strings.Contains(w.Body.String(), `"reason":"a; b"`) {
			t.Errorf("%d %s, want %d with the reason", w.Code, w.Body, want)
		}
	}
}

func TestBadBodiesAreRefused(t *testing.T) {
	for name, body := range map[string]string{
		"no JSON":          "{",
		"an unknown field": `{"id":2,"adress":"h:1"}`,
		"two values":       `{"id":2,"address":"h:1"}{}`,
		"a wrong type":     `{"id":"two"}`,
	} {
		f := &fake{}
		if w := f.call("POST", "/api/cluster/members", body); w.Code != 400 || f.calls != nil {
			t.Errorf("%s: %d, calls %v, want 400 and none", name, w.Code, f.calls)
		}
	}
	f := &fake{}
	if w := f.call("POST", "/api/cluster/members", `{"address":"`+strings.Repeat("x", bodyBytesMax)+`"}`); w.Code != 413 || f.calls != nil {
		t.Errorf("too big: %d, want 413", w.Code)
	}
}

func TestAMissingObjectGetsRabbitMQs404(t *testing.T) {
	f := &fake{queues: []api.Queue{queueRow("a", 0)}}
	for _, path := range []string{
		"/api/nothing", "/nothing", "/api/queues/other", "/api/queues/%2F/b", "/api/queues/other/a", "/api/exchanges/%2F/b",
		"/api/connections/b", "/api/nodes/b", "/api/vhosts/b", "/api/queues/%2F/b/bindings", "/api/queues/%zz",
	} {
		r := httptest.NewRequest("GET", "/", nil)
		r.URL.Path, r.URL.RawPath = path, path
		r.RemoteAddr, r.Host = "127.0.0.1:1", "localhost"
		r.SetBasicAuth("guest", "guest")
		w := httptest.NewRecorder()
		f.handler().ServeHTTP(w, r)
		if got := strings.TrimSpace(w.Body.String()); w.Code != 404 || got != `{"error":"Object Not Found","reason":"Not Found"}` {
			t.Errorf("%s: %d %s", path, w.Code, got)
		}
	}
	if w := f.call("DELETE", "/api/connections/b", ""); w.Code != 404 {
		t.Errorf("close of a connection that is not there: %d", w.Code)
	}
}

func TestANodeAnswersToTheNameThatToolsHaveBuiltIn(t *testing.T) {
	for path, status := range map[string]int{"/api/nodes/understudy@2": 200, "/api/nodes/rabbit@2": 200, "/api/nodes/rabbit@3": 404} {
		if w := (&fake{}).call("GET", path, ""); w.Code != status ||
			(status == 200 && !strings.Contains(w.Body.String(), `"name":"understudy@2"`)) {
			t.Errorf("%s: %d %s, want %d", path, w.Code, w.Body, status)
		}
	}
}

func TestANodesMemoryHasEachPartThatToolsRead(t *testing.T) {
	f := &fake{nodes: []api.Node{{Name: api.NodeName(1), MemUsed: 5000}, {Name: api.NodeName(2)}}}
	for path, want := range map[string]string{
		"/api/nodes/understudy@1/memory": `"erlang":5000`,
		"/api/nodes/rabbit@1/memory":     `"quorum_ets":0`,
		"/api/nodes/understudy@2/memory": `{"memory":"not_available"}`,
		"/api/nodes/understudy@3/memory": "Not Found",
	} {
		if w := f.call("GET", path, ""); !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s, want %s", path, w.Code, w.Body, want)
		}
	}
}

func TestLoginAttemptsAndFeatureFlags(t *testing.T) {
	for _, c := range []struct {
		method, path string
		status       int
		says         string
	}{
		{"GET", "/api/auth/attempts/understudy@1", 200,
			`[{"protocol":"http","auth_attempts":3,"auth_attempts_failed":1,"auth_attempts_succeeded":2}]`},
		{"GET", "/api/auth/attempts/understudy@2", 404, "no such node"},
		{"GET", "/api/feature-flags", 200, `{"name":"quorum_queue","state":"enabled","stability":"stable","provided_by":"rabbit",`},
		{"PUT", "/api/feature-flags/quorum_queue/enable", 204, ""},
		{"PUT", "/api/feature-flags/restart_streams/enable", 400, `"reason":"unsupported"`},
	} {
		if w := (&fake{}).call(c.method, c.path, ""); w.Code != c.status || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%s %s: %d %s, want %d with %s", c.method, c.path, w.Code, w.Body, c.status, c.says)
		}
	}
	for path, c := range map[string]struct{ method, as string }{
		"/api/auth/attempts/understudy@1":        {"GET", "management"},
		"/api/feature-flags/quorum_queue/enable": {"PUT", "monitoring"},
	} {
		if w := (&fake{}).call(c.method, path, "", as(c.as)); w.Code != 403 {
			t.Errorf("%s %s as %s: %d, want 403", c.method, path, c.as, w.Code)
		}
	}
}

func TestProblemsAndTheHistoryAreForMonitors(t *testing.T) {
	for path, has := range map[string]string{"problems": `"id":"panic"`, "history?from=7": `"step_seconds":7`} {
		if w := (&fake{}).call("GET", "/api/"+path, "", as("monitoring")); w.Code != 200 || !strings.Contains(w.Body.String(), has) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
		if w := (&fake{}).call("GET", "/api/"+path, "", as("management")); w.Code != 403 {
			t.Errorf("%s as management: %d", path, w.Code)
		}
	}
	if w := (&fake{}).call("GET", "/api/history?from=yesterday", ""); w.Code != 400 {
		t.Errorf("a time that is none: %d", w.Code)
	}
}

func TestOtherMethodsAre405(t *testing.T) {
	w := (&fake{}).call("PUT", "/api/queues", "")
	if w.Code != 405 || w.Header().Get("Allow") != "GET" {
		t.Errorf("%d, Allow %q, want 405 and GET", w.Code, w.Header().Get("Allow"))
	}
	if w := (&fake{}).call("HEAD", "/api/queues", ""); w.Code != 200 {
		t.Errorf("HEAD: %d, want 200", w.Code)
	}
}

func TestNamesMayHoldSlashesAndTheVhostIsASlash(t *testing.T) {
	f := &fake{queues: []api.Queue{queueRow("a/b", 0)}}
	for _, path := range []string{"/api/queues/%2F/a%2Fb", "/api/queues/%2f/a%2fb", "/api/queues/%2F", "/api/queues/%2F/", "/api/queues/"} {
		if w := f.call("GET", path, ""); w.Code != 200 || !strings.Contains(w.Body.String(), `"name":"a/b"`) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}

func TestNamesOfDotsAreAskedForWithASemicolon(t *testing.T) {
	for path, name := range map[string]string{
		"/api/queues/%2F/.;":    ".",
		"/api/queues/%2F/..;":   "..",
		"/api/queues/%2F/..%3B": "..;",
		"/api/queues/%2F/a;":    "a;",
	} {
		f := &fake{queues: []api.Queue{queueRow(name, 0)}}
		if w := f.call("GET", path, ""); w.Code != 200 || !strings.Contains(w.Body.String(), `"name":"`+name+`"`) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}

func TestAQueuesBindingsAreItsOwn(t *testing.T) {
	f := &fake{queues: []api.Queue{queueRow("a", 0)}}
	w := f.call("GET", "/api/queues/%2F/a/bindings", "")
	var rows []api.Binding
	if err := json.Unmarshal(w.Body.Bytes(), &rows); err != nil || len(rows) != 1 || rows[0].Source != "x" {
		t.Errorf("%v %s, want the one binding from x", err, w.Body)
	}
}

// crowd counts how many requests query the nodes at the same time.
type crowd struct {
	*fake
	at, limit atomic.Int32
}

func (c *crowd) Nodes(ctx context.Context) []api.Node {
	c.limit.Store(max(c.limit.Load(), c.at.Add(1)))
	defer c.at.Add(-1)
	time.Sleep(time.Millisecond)
	return c.fake.Nodes(ctx)
}

func TestCallersWithoutAPasswordAskTheNodesOneAfterTheOther(t *testing.T) {
	f := voters(true, true, true)
	c, h := &crowd{fake: &f}, f.handler()
	h.o.Cluster = c
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/health/may-stop", nil))
			if w.Code != 200 {
				t.Errorf("%d %s", w.Code, w.Body)
			}
		})
	}
	all.Wait()
	if c.limit.Load() != 1 {
		t.Errorf("%d asked at once", c.limit.Load())
	}
}

func TestOnlyGroupsWithAVoteOnTheNodeKeepItFromStopping(t *testing.T) {
	for _, c := range []struct {
		group api.Group
		want  int
	}{
		{api.Group{Voters: []uint64{1, 2, 4}}, 503},
		{api.Group{Voters: []uint64{1, 2, 3}}, 200},
		{api.Group{Voters: []uint64{2, 4, 5}, Learners: []uint64{1}}, 200},
		{api.Group{Voters: []uint64{4}}, 200},
		{api.Group{Voters: []uint64{1}, Class: "durable"}, 503},
		{api.Group{Voters: []uint64{1}, Class: "single"}, 503},
		{api.Group{Voters: []uint64{2}, Learners: []uint64{1}, Class: "single"}, 200},
	} {
		f := voters(true, true, true, false, true)
		f.groups = append(f.groups, c.group)
		if w := f.call("GET", "/health/may-stop", ""); w.Code != c.want {
			t.Errorf("%+v: %d %s, want %d", c.group, w.Code, w.Body, c.want)
		}
	}
}

func TestANodeThatAloneHoldsAGroupOfAClusterMayNotStop(t *testing.T) {
	f := voters(true, true, true)
	f.groups = append([]api.Group{{Group: 0, Leader: 1, Voters: []uint64{1}}}, f.groups...) // a promotion that was interrupted
	if w := f.call("GET", "/health/may-stop", ""); w.Code != 503 || !strings.Contains(w.Body.String(), "group 0") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// voters returns a fake cluster in which serving selects the ready nodes. Requests go to the first
// node.
func voters(serving ...bool) fake {
	f := fake{groups: []api.Group{{Group: 1, Leader: 1}}}
	for i, serves := range serving {
		id := uint64(i + 1)
		f.groups[0].Voters = append(f.groups[0].Voters, id)
		f.nodes = append(f.nodes, api.Node{Name: api.NodeName(id), Running: true})
		if !serves {
			f.nodes[i].NotReady = "it catches up"
		}
	}
	return f
}

func TestHealthChecks(t *testing.T) {
	good := []api.Group{{Group: 1, Leader: 1}}
	for _, c := range []struct {
		name, path string
		f          fake
		want       int
	}{
		{"all groups led", "/api/health/checks/alarms", fake{groups: good}, 200},
		{"a full disk", "/api/health/checks/local-alarms", fake{groups: good, full: "disk is full"}, 503},
		{"no leader", "/api/health/checks/virtual-hosts", fake{ready: errors.New("no quorum")}, 503},
		{"stopped", "/api/health/checks/local-alarms", fake{ready: errors.New("group 0 has stopped")}, 503},
		{"ready", "/api/health/checks/ready-to-serve-clients", fake{}, 200},
		{"not ready", "/api/health/checks/is-in-service", fake{ready: errors.New("x")}, 503},
		{"port", "/api/health/checks/port-listener/5672", fake{}, 200},
		{"no port", "/api/health/checks/port-listener/5671", fake{}, 503},
		{"protocol", "/api/health/checks/protocol-listener/amqp", fake{}, 200},
		{"no protocol", "/api/health/checks/protocol-listener/stomp", fake{}, 503},
		{"alone", "/api/health/checks/node-is-quorum-critical", voters(true), 200},
		{"one of three", "/api/health/checks/node-is-quorum-critical", voters(true, true, true), 200},
		{"one of two left", "/api/health/checks/node-is-quorum-critical", voters(true, true, false), 503},
		{"one that is not ready itself", "/health/may-stop", voters(false, true, true), 200},
		{"alone, and not ready", "/health/may-stop", voters(false), 200},
		{"one of two left", "/health/may-stop", voters(true, true, false), 503},
		{"one of two", "/health/may-stop", voters(true, true), 503},
		{"one of five, two of which do not serve", "/health/may-stop", voters(true, true, false, true, false), 503},
		{"one of five, one of which does not serve", "/health/may-stop", voters(true, true, false, true, true), 200},
	} {
		if w := c.f.call("GET", c.path, ""); w.Code != c.want {
			t.Errorf("%s: %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
	}
}

func TestTheOperatorsStartupProbeNeedsNoLogin(t *testing.T) {
	anonymous := func(r *http.Request) { r.Header.Del("Authorization") }
	for want, f := range map[int]*fake{200: {}, 503: {ready: errors.New("no quorum")}} {
		if w := f.call("GET", startupProbePath, "", anonymous); w.Code != want {
			t.Errorf("%d %s, want %d", w.Code, w.Body, want)
		}
	}
}

func (f *fake) PostponeUpgrade(context.Context, time.Duration) error {
	return f.called("postpones the upgrade")
}
