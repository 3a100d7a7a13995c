package admin

import (
	"context"
	"mime"
	"net"
	"net/http"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Logins manages the logins of the web UI. Each has a secret, which the browser keeps in a cookie
// and every node accepts.
type Logins interface {
	// BeginLogin returns the secret of a new login of an authenticated caller; "" for one who needs
	// none. grant is the result of an OAuth 2 sign-in, and nil for other logins.
	BeginLogin(ctx context.Context, caller api.Whoami, grant []byte) (secret string)
	// BeginPasswordLogin returns the secret of a new web UI login for a caller who has given a
	// password.
	BeginPasswordLogin(ctx context.Context, caller api.Whoami, password string) (secret string)
	// LoggedIn returns the user that a secret belongs to, or false if the login is unknown or has
	// ended.
	LoggedIn(ctx context.Context, secret string, peer net.Addr) (api.Whoami, bool)
	EndLogin(ctx context.Context, secret string) (grant []byte)
}

const (
	loginPath = "/api/login"
	// pageHeader marks every request of the web UI. Basic credentials that the browser has cached are
	// ignored on such requests.
	pageHeader = "Understudy-Page"
	typeJSON   = "application/json"
	typeForm   = "application/x-www-form-urlencoded"
)

func fromPage(r *http.Request) bool { return r.Header.Get(pageHeader) != "" }

// cookieName returns the login cookie's name. It contains the cluster id, because a browser shares
// cookies among all ports of a host.
func (h *Handler) cookieName() string { return "understudy-" + h.o.Cluster.Cluster().ID }

// secretOf returns the secret in a request's login cookie, or "".
func (h *Handler) secretOf(r *http.Request) string {
	if len(r.Header["Cookie"]) == 0 {
		return ""
	}
	c, err := r.Cookie(h.cookieName())
	if err != nil {
		return ""
	}
	return c.Value
}

// loggedIn returns the user of a request's login cookie. If the caller is refused, it writes the
// error response and returns false.
func (h *Handler) loggedIn(w http.ResponseWriter, r *http.Request) (api.Whoami, bool) {
	if secret := h.secretOf(r); secret != "" {
		if caller, ok := h.o.Logins.LoggedIn(r.Context(), secret, peerOf(r)); ok {
			if !hasManagementTag(caller) { // otherwise the login would return with the user's group or scope
				h.o.Logins.EndLogin(r.Context(), secret)
			}
			return caller, tagged(w, r, caller)
		}
	}
	if caller, ok := h.o.Nobody(peerOf(r)); ok {
		return caller, true
	}
	unauthorized(w, r, "Not logged in")
	return api.Whoami{}, false
}

// onlyJSON refuses a change unless its content type is JSON. This prevents cross-site request
// forgery by a form, to which a browser would add the login cookie.
func onlyJSON(w http.ResponseWriter, r *http.Request) bool {
	if r.Method == http.MethodGet || r.Method == http.MethodHead || mediaType(r) == typeJSON {
		return true
	}
	fail(w, http.StatusUnsupportedMediaType, "bad_request", "with a login cookie, changes must have the content type "+typeJSON)
	return false
}

func mediaType(r *http.Request) string {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return kind
}

// login begins a web UI login. It also accepts forms: one with a user name and a password logs in,
// as in RabbitMQ 3, and any other redirects to the UI, as in RabbitMQ 4.
func (h *Handler) login(w http.ResponseWriter, r *http.Request) {
	var l api.Login
	form := mediaType(r) == typeForm
	if form {
		if err := r.ParseForm(); err != nil {
			unreadable(w, err)
			return
		}
		if !r.PostForm.Has("username") {
			home(w, r)
			return
		}
		l = api.Login{Username: r.PostForm.Get("username"), Password: r.PostForm.Get("password")}
	} else if !decode(w, r, &l) {
		return
	}
	caller, ok := h.authenticate(w, r, l.Username, l.Password)
	if !ok {
		return
	}
	if secret := h.o.Logins.BeginPasswordLogin(r.Context(), caller, l.Password); secret != "" {
		h.setCookie(w, secret, api.LoginLasts, r.TLS != nil)
	}
	if form {
		answer(w, http.StatusOK, "ok")
		return
	}
	answer(w, http.StatusOK, caller)
}

// logout ends a login. After a sign-in at a provider it answers with the URL that ends the session
// there.
func (h *Handler) logout(w http.ResponseWriter, r *http.Request) {
	var grant []byte
	if secret := h.secretOf(r); secret != "" {
		grant = h.o.Logins.EndLogin(r.Context(), secret)
		h.setCookie(w, "", -time.Second, r.TLS != nil)
	}
	if grant != nil {
		if to := h.o.SignIn.LogoutURL(r.Context(), grant); to != "" {
			answer(w, http.StatusOK, api.Redirect{URL: to})
			return
		}
	}
	w.WriteHeader(http.StatusNoContent)
}

// setCookie sets the login cookie. It has no Path, so the browser limits it to the request's
// directory, which is the API's path even behind a proxy.
func (h *Handler) setCookie(w http.ResponseWriter, secret string, lasts time.Duration, secure bool) {
	http.SetCookie(w, &http.Cookie{
		Name:     h.cookieName(),
		Value:    secret,
		MaxAge:   int(lasts.Seconds()),
		HttpOnly: true,
		SameSite: http.SameSiteStrictMode,
		Secure:   secure,
	})
}

// home redirects to the web UI, which is one directory above the API.
func home(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "../")
	w.WriteHeader(http.StatusFound)
}
