package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
	"github.com/understudy-mq/understudy/session/auth"
)

// Accounts manages the cluster's users and their permissions. A change is in force on this node
// when the method returns, and on the others soon after. by is the caller's name.
type Accounts interface {
	MayEnter(user, vhost string) bool
	// MayUse returns the permissions that a user has for a queue: configure, write, read.
	MayUse(ctx context.Context, user, vhost, queue string) []string
	Users() []api.User
	User(name string) (api.User, bool)
	// Permissions and TopicPermissions list those of a user in a vhost. "" matches any.
	Permissions(user, vhost string) []api.Permission
	TopicPermissions(user, vhost string) []api.TopicPermission
	PutUser(ctx context.Context, by, name string, u api.NewUser) error
	DeleteUser(ctx context.Context, by, name string) error
	// CheckLockout returns a Conflict if the changes would leave no administrator. A deletion has only a name.
	CheckLockout(ctx context.Context, changes ...api.NewUser) error
	// SetUserLimit sets one of a user's limits. A negative value removes it.
	SetUserLimit(ctx context.Context, by, user, limit string, value int) error
	SetPermission(ctx context.Context, by string, p ...api.Permission) error
	ClearPermission(ctx context.Context, by, user, vhost string) error
	SetTopicPermission(ctx context.Context, by string, p ...api.TopicPermission) error
	// ClearTopicPermission removes a user's topic permission for an exchange, or for all exchanges of
	// the vhost if exchange is "".
	ClearTopicPermission(ctx context.Context, by, user, vhost, exchange string) error
}

func (h *Handler) accountRoutes() router {
	routes := router{
		{"GET", "/api/users", h.users},
		{"GET", "/api/users/without-permissions", h.usersWithoutPermissions},
		{"POST", "/api/users/bulk-delete", h.deleteUsers},
		{"GET", "/api/users/{user}", h.user},
		{"PUT", "/api/users/{user}", h.putUser},
		{"DELETE", "/api/users/{user}", h.deleteUser},
		{"GET", "/api/users/{user}/permissions", h.permissions},
		{"GET", "/api/users/{user}/topic-permissions", h.topicPermissions},
		{"GET", "/api/vhosts/{vhost}/permissions", h.permissions},
		{"GET", "/api/vhosts/{vhost}/topic-permissions", h.topicPermissions},
		{"POST", "/api/auth/explain", h.explain},
		{"GET", "/api/auth/hash_password/{password}", h.hashPassword},
		{"POST", "/api/auth/hash_password/{password}", h.hashPassword},
		{"GET", "/api/permissions", h.permissions},
		{"GET", "/api/permissions/{vhost}/{user}", h.permission},
		{"PUT", "/api/permissions/{vhost}/{user}", h.putPermission},
		{"DELETE", "/api/permissions/{vhost}/{user}", h.clearPermission},
		{"GET", "/api/topic-permissions", h.topicPermissions},
		{"GET", "/api/topic-permissions/{vhost}/{user}", h.topicPermissions},
		{"PUT", "/api/topic-permissions/{vhost}/{user}", h.putTopicPermission},
		{"DELETE", "/api/topic-permissions/{vhost}/{user}", h.clearTopicPermission},
		{"DELETE", "/api/topic-permissions/{vhost}/{user}/{exchange}", h.clearTopicPermission},
		{"GET", "/api/user-limits", h.userLimits},
		{"GET", "/api/user-limits/{user}", h.userLimits},
		{"PUT", "/api/user-limits/{user}/{limit}", h.putUserLimit},
		{"DELETE", "/api/user-limits/{user}/{limit}", h.clearUserLimit},
	}
	for i := range routes {
		routes[i].serve = h.administrators(routes[i].serve)
	}
	return routes
}

// changed writes the response to a change: 201 for a new object, 204 for an existing one, and 404
// if the user does not exist.
func changed(w http.ResponseWriter, r *http.Request, isNew bool, err error) {
	switch {
	case errors.Is(err, api.ErrNoUser):
		notFound(w, r)
	case err == nil && isNew:
		w.WriteHeader(http.StatusCreated)
	default:
		done(w, err)
	}
}

func (h *Handler) users(w http.ResponseWriter, r *http.Request) {
	list(w, r, h.o.Accounts.Users(), func(u api.User) string { return u.Name })
}

func (h *Handler) usersWithoutPermissions(w http.ResponseWriter, r *http.Request) {
	permitted := map[string]bool{}
	for _, p := range h.o.Accounts.Permissions("", "") {
		permitted[p.User] = true
	}
	rows := slices.DeleteFunc(h.o.Accounts.Users(), func(u api.User) bool { return permitted[u.Name] })
	list(w, r, rows, func(u api.User) string { return u.Name })
}

func (h *Handler) user(w http.ResponseWriter, r *http.Request) {
	u, ok := h.o.Accounts.User(r.PathValue("user"))
	if !ok {
		notFound(w, r)
		return
	}
	answerRow(w, r, u)
}

func (h *Handler) putUser(w http.ResponseWriter, r *http.Request) {
	var u struct {
		api.NewUser
		userExtras
	}
	if !decode(w, r, &u) {
		return
	}
	if u.Password == nil && u.PasswordHash == nil && u.HashingAlgorithm != "" {
		u.PasswordHash = new("") // the topology operator omits the empty hash of a user without a password
	}
	_, there := h.o.Accounts.User(r.PathValue("user"))
	err := h.o.Accounts.PutUser(r.Context(), caller(r).Name, r.PathValue("user"), u.NewUser)
	if err == nil {
		err = h.putUserExtras(r, u.userExtras, !there)
	}
	changed(w, r, !there, err)
}

// userExtras are the limits and permissions that RabbitMQ also accepts in a request that creates or
// updates a user. Earlier versions ignored these keys, so a value of another form is still accepted
// and has no effect.
type userExtras struct {
	Limits      json.RawMessage `json:"limits"`
	Permissions json.RawMessage `json:"permissions"` // by vhost; only for a new user
}

func (h *Handler) putUserExtras(r *http.Request, x userExtras, isNew bool) (err error) {
	by, name := caller(r).Name, r.PathValue("user")
	var limits map[string]int
	if jsontext.Unmarshal(x.Limits, &limits) == nil {
		for _, limit := range []string{api.LimitChannels, api.LimitConnections} {
			if value, ok := limits[limit]; ok && err == nil {
				err = h.o.Accounts.SetUserLimit(r.Context(), by, name, limit, value)
			}
		}
	}
	var permissions map[string]api.Permission
	if isNew && jsontext.Unmarshal(x.Permissions, &permissions) == nil {
		for vhost, p := range permissions {
			if p.User, p.Vhost = name, vhost; err == nil {
				err = h.o.Accounts.SetPermission(r.Context(), by, p)
			}
		}
	}
	return err
}

func (h *Handler) deleteUser(w http.ResponseWriter, r *http.Request) {
	vhosts := h.vhostsOf(r.PathValue("user"))
	err := h.o.Accounts.DeleteUser(r.Context(), caller(r).Name, r.PathValue("user"))
	if err == nil {
		h.o.Sessions.RevokeSessions(r.Context(), r.PathValue("user"), vhosts)
	}
	changed(w, r, false, err)
}

// vhostsOf returns the vhosts in which some users have permissions.
func (h *Handler) vhostsOf(users ...string) (vhosts []string) {
	for _, user := range users {
		for _, p := range h.o.Accounts.Permissions(user, "") {
			vhosts = append(vhosts, p.Vhost)
		}
	}
	slices.Sort(vhosts)
	return slices.Compact(vhosts)
}

// deleteUsers deletes the listed users, and ignores those that do not exist.
func (h *Handler) deleteUsers(w http.ResponseWriter, r *http.Request) {
	var b api.BulkDelete
	if !decode(w, r, &b) {
		return
	}
	deletions := make([]api.NewUser, len(b.Users))
	for i, name := range b.Users {
		deletions[i].Name = name
	}
	if err := h.o.Accounts.CheckLockout(r.Context(), deletions...); err != nil {
		done(w, err)
		return
	}
	vhosts := h.vhostsOf(b.Users...)
	for _, name := range b.Users {
		if err := h.o.Accounts.DeleteUser(r.Context(), caller(r).Name, name); err != nil && !errors.Is(err, api.ErrNoUser) {
			done(w, err)
			return
		}
	}
	h.o.Sessions.RevokeSessions(r.Context(), "", vhosts)
	done(w, nil)
}

// of reports whether user and vhost match the request's path. A part that the path omits matches
// anything.
func of(r *http.Request, user, vhost string) bool {
	u := r.PathValue("user")
	v := r.PathValue("vhost")
	return (u == "" || u == user) && (v == "" || v == vhost)
}

// known writes 404 and returns false if the path names a user or a vhost that does not exist.
func (h *Handler) known(w http.ResponseWriter, r *http.Request) bool {
	if name := r.PathValue("user"); name != "" {
		if _, ok := h.o.Accounts.User(name); !ok {
			notFound(w, r)
			return false
		}
	}
	_, ok := h.inVhost(w, r)
	return ok
}

// permissionsAt lists the permissions that match the request's path.
func (h *Handler) permissionsAt(r *http.Request) []api.Permission {
	return h.o.Accounts.Permissions(r.PathValue("user"), r.PathValue("vhost"))
}

func (h *Handler) topicPermissionsAt(r *http.Request) []api.TopicPermission {
	return h.o.Accounts.TopicPermissions(r.PathValue("user"), r.PathValue("vhost"))
}

func (h *Handler) permissions(w http.ResponseWriter, r *http.Request) {
	if h.known(w, r) {
		list(w, r, h.permissionsAt(r), func(p api.Permission) string { return p.User })
	}
}

// ownPermissions lists the caller's permissions, so that the web UI offers only what is allowed.
func (h *Handler) ownPermissions(w http.ResponseWriter, r *http.Request) {
	rows := h.o.Accounts.Permissions(caller(r).Name, "")
	rows = slices.DeleteFunc(rows, func(p api.Permission) bool { return !caller(r).Is(p.User, "") })
	if who := caller(r).External; who != nil {
		rows = outline(who, h.on(r).State.VhostNames())
	}
	list(w, r, rows, func(p api.Permission) string { return p.Vhost })
}

// outline returns a token or LDAP user's permissions, with ".*" for an operation that any scope
// grants.
func outline(who *auth.Identity, vhosts []string) []api.Permission {
	rows := []api.Permission{}
	for _, vhost := range vhosts {
		if rights := who.Grants.In(vhost); rights != nil {
			pattern := map[bool]string{true: ".*"}
			rows = append(rows, api.Permission{
				User: who.User, Vhost: vhost, Configure: pattern[rights.AllowsSome(auth.Configure)],
				Write: pattern[rights.AllowsSome(auth.Write)], Read: pattern[rights.AllowsSome(auth.Read)],
			})
		}
	}
	return rows
}

func (h *Handler) permission(w http.ResponseWriter, r *http.Request) {
	if rows := h.permissionsAt(r); len(rows) > 0 {
		answerRow(w, r, rows[0])
		return
	}
	notFound(w, r)
}

func (h *Handler) putPermission(w http.ResponseWriter, r *http.Request) {
	var p api.Permission
	if !h.known(w, r) || !decode(w, r, &p) {
		return
	}
	p.User, p.Vhost = r.PathValue("user"), r.PathValue("vhost")
	there := len(h.permissionsAt(r)) > 0
	changed(w, r, !there, h.o.Accounts.SetPermission(r.Context(), caller(r).Name, p))
}

func (h *Handler) clearPermission(w http.ResponseWriter, r *http.Request) {
	changed(w, r, false, h.o.Accounts.ClearPermission(r.Context(), caller(r).Name, r.PathValue("user"), r.PathValue("vhost")))
}

func (h *Handler) topicPermissions(w http.ResponseWriter, r *http.Request) {
	if h.known(w, r) {
		rows := h.topicPermissionsAt(r)
		if len(rows) == 0 && r.PathValue("user") != "" && r.PathValue("vhost") != "" {
			notFound(w, r)
			return
		}
		list(w, r, rows, func(p api.TopicPermission) string { return p.User })
	}
}

func (h *Handler) putTopicPermission(w http.ResponseWriter, r *http.Request) {
	var body api.NewTopicPermission
	if !h.known(w, r) || !decode(w, r, &body) {
		return
	}
	body.User, body.Vhost = r.PathValue("user"), r.PathValue("vhost")
	p, err := body.Checked()
	if err != nil {
		done(w, err)
		return
	}
	there := slices.ContainsFunc(h.topicPermissionsAt(r), func(q api.TopicPermission) bool { return q.Exchange == p.Exchange })
	changed(w, r, !there, h.o.Accounts.SetTopicPermission(r.Context(), caller(r).Name, p))
}

func (h *Handler) clearTopicPermission(w http.ResponseWriter, r *http.Request) {
	changed(w, r, false, h.o.Accounts.ClearTopicPermission(r.Context(), caller(r).Name,
		r.PathValue("user"), r.PathValue("vhost"), r.PathValue("exchange")))
}

func (h *Handler) userLimits(w http.ResponseWriter, r *http.Request) {
	if !h.known(w, r) {
		return
	}
	rows := []api.UserLimits{}
	u, named := h.o.Accounts.User(r.PathValue("user"))
	users := []api.User{u}
	if !named {
		users = h.o.Accounts.Users()
	}
	for _, u := range users {
		if len(u.Limits) > 0 && of(r, u.Name, "") {
			rows = append(rows, api.UserLimits{User: u.Name, Value: u.Limits})
		}
	}
	list(w, r, rows, func(l api.UserLimits) string { return l.User })
}

func (h *Handler) putUserLimit(w http.ResponseWriter, r *http.Request) {
	var l api.Limit
	if decode(w, r, &l) {
		h.limit(w, r, l.Value)
	}
}

func (h *Handler) clearUserLimit(w http.ResponseWriter, r *http.Request) { h.limit(w, r, -1) }

func (h *Handler) limit(w http.ResponseWriter, r *http.Request, value int) {
	changed(w, r, false, h.o.Accounts.SetUserLimit(r.Context(), caller(r).Name, r.PathValue("user"), r.PathValue("limit"), value))
}
