package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Sessions lists the named sessions of a vhost ("" for all), and ends them.
type Sessions interface {
	SessionsWithID(vhost, id string) []api.Session
	// CloseSession ends a session, attached or not, and requeues its unsettled deliveries. Errors:
	// NotFound, Unavailable.
	CloseSession(ctx context.Context, by string, s api.Session) error
	// RevokeSessions cancels the wills, and requeues the deliveries, of the named sessions whose local users
	// have lost access. A background task does the same, also for the vhosts that are unavailable now.
	// Unless user is "", it looks only at that user's sessions.
	RevokeSessions(ctx context.Context, user string, vhosts []string)
}

func (h *Handler) sessionRoutes() router {
	return router{
		{"GET", "/api/sessions", h.sessions},
		{"GET", "/api/sessions/{vhost}", h.sessions},
		{"GET", "/api/sessions/{vhost}/{id}", h.session},
		{"DELETE", "/api/sessions/{vhost}/{id}", h.closeSession},
	}
}

// seenSessions returns the caller's own sessions, or all sessions for monitors and administrators.
// An id is enough to take over a session, but only for that session's user.
func (h *Handler) seenSessions(r *http.Request, vhost, id string) []api.Session {
	all := h.on(r).Sessions.SessionsWithID(vhost, id)
	if seesAll(r) {
		return all
	}
	return slices.DeleteFunc(all, func(s api.Session) bool { return !caller(r).Is(s.User, s.Owner) })
}

func (h *Handler) sessions(w http.ResponseWriter, r *http.Request) {
	if vhost, ok := h.inVhost(w, r); ok {
		list(w, r, h.seenSessions(r, vhost, ""), func(s api.Session) string { return s.ID }, func(s api.Session) string { return s.User })
	}
}

// namedSession returns the session with the {id} in the path. If several users have that id, ?user=
// and ?owner= select one.
func (h *Handler) namedSession(w http.ResponseWriter, r *http.Request) (api.Session, bool) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return api.Session{}, false
	}
	query := r.URL.Query()
	user, id := query.Get("user"), r.PathValue("id")
	exactID := id
	if strings.Contains(id, " ") { // it may stand for another character
		exactID = ""
	}
	found := slices.DeleteFunc(h.seenSessions(r, vhost, exactID), func(s api.Session) bool {
		typed := strings.Replace(s.ID, "\u00a0", " ", 1) // the broker's own ids have a no-break space
		otherID := s.ID != id && typed != id
		otherUser := user != "" && s.User != user
		otherOwner := query.Has("owner") && s.Owner != query.Get("owner")
		return otherID || otherUser || otherOwner
	})
	switch len(found) {
	case 0:
		notFound(w, r)
		return api.Session{}, false
	case 1:
		return found[0], true
	}
	choice := "?user=NAME"
	if user != "" {
		choice = "&owner=OWNER (--owner), which is empty for the local user"
	}
	fail(w, http.StatusBadRequest,
		"bad_request", fmt.Sprintf("%d users have a session with that id: choose one with %s", len(found), choice))
	return api.Session{}, false
}

func (h *Handler) session(w http.ResponseWriter, r *http.Request) {
	if s, ok := h.namedSession(w, r); ok {
		answer(w, http.StatusOK, s)
	}
}

// closeSession is for the session's own user and for administrators.
func (h *Handler) closeSession(w http.ResponseWriter, r *http.Request) {
	s, ok := h.namedSession(w, r)
	if !ok {
		return
	}
	if who := caller(r); !who.Is(s.User, s.Owner) && !has(who, api.TagAdministrator) {
		h.forbidden(w, r, "Not administrator user")
		return
	}
	made(w, true, h.on(r).Sessions.CloseSession(r.Context(), caller(r).Name, s))
}
