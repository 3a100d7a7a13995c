package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/session/auth"
)

type callerKey struct{}

// authenticated admits the requests that have a valid password, token or web UI login.
func (h *Handler) authenticated(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if api.IsLocal(r.Context()) {
			next.ServeHTTP(w, by(r, api.Whoami{Name: api.LocalCaller, Tags: api.Tags{api.TagAdministrator}, System: audit.Socket}))
			return
		}
		if caller, relayed := r.Context().Value(relayedKey{}).(api.Whoami); relayed {
			if tagged(w, r, caller) {
				serveAs(caller, next, w, r)
			}
			return
		}
		if !fromPage(r) && (r.Header.Get("Authorization") != "" || h.secretOf(r) == "") {
			if caller, ok := h.byHeader(w, r); ok {
				serveAs(caller, next, w, r)
			}
			return
		}
		if caller, ok := h.loggedIn(w, r); ok && onlyJSON(w, r) {
			serveAs(caller, next, w, r)
		}
	})
}

// by attributes a request to its caller. Handlers pass on the caller's name for display; rights and
// the audit log's principal come from the context.
func by(r *http.Request, caller api.Whoami) *http.Request {
	ctx := auth.NewContext(r.Context(), caller.External)
	ctx = audit.Watch(ctx, audit.Caller{Principal: caller.Principal(), Peer: strings.TrimPrefix(r.RemoteAddr, "@")}) // "@" is a socket
	return r.WithContext(context.WithValue(ctx, callerKey{}, caller))
}

// byHeader authenticates a caller by the token or password of the Authorization header. Without
// that header, the user and the password are empty.
func (h *Handler) byHeader(w http.ResponseWriter, r *http.Request) (api.Whoami, bool) {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") && h.o.Bearer != nil {
		caller, err := h.o.Bearer(strings.TrimSpace(token), peerOf(r))
		return h.admit(w, r, "", caller, err)
	}
	user, password, _ := r.BasicAuth()
	return h.authenticate(w, r, user, password)
}

// authenticate checks a caller's password and tags. On failure it writes the error response and
// returns false.
func (h *Handler) authenticate(w http.ResponseWriter, r *http.Request, user, password string) (api.Whoami, bool) {
	caller, err := h.o.Login(user, password, peerOf(r))
	return h.admit(w, r, auth.Loggable(user), caller, err)
}

// admit decides from the result of a login whether the caller may use the API. If not, it writes
// the error response and returns false.
func (h *Handler) admit(w http.ResponseWriter, r *http.Request, user string, caller api.Whoami, err error) (api.Whoami, bool) {
	switch {
	case errors.As(err, new(api.Unavailable)):
		if s := h.o.Health.Service(); s.Excluded() { // report the exclusion here, since nobody can log in to see it
			err = fmt.Errorf("no login is possible on this node (%s): %s", api.ProblemNodeExcluded, s.Reason)
		}
		unavailable(w, err)
	case err != nil:
		h.o.Logger.Warn("admin login refused", "user", user, "from", r.RemoteAddr, "error", err)
		unauthorized(w, r, "Login failed")
	default:
		return caller, tagged(w, r, caller)
	}
	return api.Whoami{}, false
}

// tagged reports whether the caller has a tag that allows use of the API, and writes 401 if not.
func tagged(w http.ResponseWriter, r *http.Request, caller api.Whoami) bool {
	if hasManagementTag(caller) {
		return true
	}
	unauthorized(w, r, "Not management user")
	return false
}

func hasManagementTag(caller api.Whoami) bool {
	return has(caller, api.TagAdministrator, api.TagMonitoring, api.TagPolicymaker, api.TagManagement)
}

// challenge names RabbitMQ's realm: Nagios' plugins send their password to no other.
const challenge = `Basic realm="RabbitMQ Management"`

// unauthorized writes 401 with a challenge that makes a browser prompt for a password. Requests of
// the web UI get no challenge, because the UI has its own login form.
func unauthorized(w http.ResponseWriter, r *http.Request, reason string) {
	if !fromPage(r) {
		w.Header().Set("WWW-Authenticate", challenge)
	}
	fail(w, http.StatusUnauthorized, "not_authorized", reason)
}

// peerOf returns the caller's address. The result is a loopback address only if the request really
// originates on this host, and was not forwarded by a local proxy or browser.
func peerOf(r *http.Request) net.Addr {
	at, err := netip.ParseAddrPort(r.RemoteAddr)
	switch {
	case err != nil:
		return nil
	case at.Addr().Unmap().IsLoopback() && (relayed(r) || !namesThisMachine(r.Host)):
		return behind{at}
	}
	return net.TCPAddrFromAddrPort(at)
}

// behind is the address of a local proxy that forwards a remote caller's request. It has its own
// type so that it is never treated as a loopback address.
type behind struct{ relay netip.AddrPort }

func (behind) Network() string  { return "tcp" }
func (b behind) String() string { return "behind " + b.relay.String() }

// relayed reports whether a proxy has passed the request on.
func relayed(r *http.Request) bool {
	return slices.ContainsFunc([]string{"Forwarded", "X-Forwarded-For", "X-Real-Ip", "Via"}, func(name string) bool {
		return r.Header[name] != nil
	})
}

// namesThisMachine reports whether a Host header is an IP address, localhost or this host's name.
// Any other name may belong to a foreign page that reaches this port by DNS rebinding.
func namesThisMachine(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	if _, err := netip.ParseAddr(host); err == nil || strings.EqualFold(host, "localhost") {
		return true
	}
	own, err := os.Hostname()
	return err == nil && own != "" && strings.EqualFold(host, own)
}

func loopbackOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if at, ok := peerOf(r).(*net.TCPAddr); !ok || !at.IP.IsLoopback() {
			fail(w, http.StatusForbidden, "not_allowed", "allowed only for callers on the node's own host")
			return
		}
		next.ServeHTTP(w, r)
	})
}

func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}
