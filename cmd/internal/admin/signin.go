package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/access/identity/signin"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// SignIn signs users of the web UI in at an OAuth 2 provider; see signin.Flow.
type SignIn interface {
	Options() []api.SignInOption
	Begin(ctx context.Context, server, page string) (to, cookie string, err error)
	Finish(ctx context.Context, cookie string, query url.Values, peer net.Addr) (signin.Result, error)
	LogoutURL(ctx context.Context, grant []byte) string
}

// The sign-in route and its callback are directly below /api, because a browser limits a cookie to
// the directory of the route that set it.
const (
	signInPath   = "/api/sign-in"
	signedInPath = "/" + signin.CallbackPath
)

func (h *Handler) signInOptions(w http.ResponseWriter, _ *http.Request) {
	answer(w, http.StatusOK, h.o.SignIn.Options())
}

// loginMethods answers as RabbitMQ does, where oauth_enabled is about the web UI.
func (h *Handler) loginMethods(w http.ResponseWriter, _ *http.Request) {
	answer(w, http.StatusOK, map[string]bool{"oauth_enabled": len(h.o.SignIn.Options()) > 0})
}

func (h *Handler) pendingCookieName() string { return h.cookieName() + "-sign-in" }

// setPending sets the cookie of a sign-in in progress. It is not strictly same-site, because it
// must accompany the provider's redirect.
func (h *Handler) setPending(w http.ResponseWriter, value string, lasts time.Duration, secure bool) {
	http.SetCookie(w, &http.Cookie{
		Name:     h.pendingCookieName(),
		Value:    value,
		MaxAge:   int(lasts.Seconds()),
		HttpOnly: true,
		SameSite: http.SameSiteLaxMode,
		Secure:   secure,
	})
}

// beginSignIn starts an OAuth 2 sign-in, and responds with the provider's URL that the browser must
// open.
func (h *Handler) beginSignIn(w http.ResponseWriter, r *http.Request) {
	var s api.SignIn
	if !onlyJSON(w, r) || !decode(w, r, &s) {
		return
	}
	switch to, cookie, err := h.o.SignIn.Begin(r.Context(), s.ID, s.Page); {
	case errors.Is(err, signin.ErrUnavailable):
		h.o.Logger.Warn("sign-in failed", "from", r.RemoteAddr, "error", err)
		unavailable(w, errors.New("the identity provider is unavailable; the node's log has the reason"))
	case err != nil:
		fail(w, http.StatusBadRequest, "bad_request", strings.TrimPrefix(err.Error(), signin.ErrRefused.Error()+": "))
	default:
		h.setPending(w, cookie, signin.PendingTime, r.TLS != nil || strings.HasPrefix(s.Page, "https:"))
		answer(w, http.StatusOK, api.Redirect{URL: to})
	}
}

var errNoTag = errors.New("untagged")

// finishSignIn takes the provider's redirect, and leads to the web UI. A failure is named there by
// one fixed word, so that a link cannot put a text on the page.
func (h *Handler) finishSignIn(w http.ResponseWriter, r *http.Request) {
	pending := ""
	if c, err := r.Cookie(h.pendingCookieName()); err == nil {
		pending = c.Value
	}
	result, err := h.o.SignIn.Finish(r.Context(), pending, r.URL.Query(), peerOf(r))
	secure := r.TLS != nil || result.HTTPS
	if !errors.Is(err, signin.ErrExpired) { // a stray request must not cancel the sign-in in progress
		h.setPending(w, "", -time.Second, secure)
	}
	if err == nil {
		err = h.signedIn(w, r, result, secure)
	}
	query := ""
	if err != nil {
		h.o.Logger.Warn("sign-in failed", "from", r.RemoteAddr, "error", err)
		query = "?sign-in=" + causeOf(err)
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Location", "../"+query+result.Place)
	w.WriteHeader(http.StatusSeeOther)
}

// signedIn validates the token from an OAuth 2 sign-in like any other token, and begins a web UI
// login.
func (h *Handler) signedIn(w http.ResponseWriter, r *http.Request, result signin.Result, secure bool) error {
	caller, err := h.o.Bearer(result.Token, peerOf(r))
	if err != nil {
		return err
	}
	if !hasManagementTag(caller) {
		return fmt.Errorf("%w: the token of user '%s' has no scope such as tag:monitoring", errNoTag, caller.Name)
	}
	h.setCookie(w, h.o.Logins.BeginLogin(r.Context(), caller, result.Grant), api.LoginLasts, secure)
	return nil
}

func causeOf(err error) string {
	for _, cause := range []error{signin.ErrExpired, signin.ErrDenied, signin.ErrUnavailable, errNoTag} {
		if errors.Is(err, cause) {
			return cause.Error()
		}
	}
	if errors.As(err, new(api.Unavailable)) {
		return signin.ErrUnavailable.Error()
	}
	return signin.ErrRefused.Error()
}
