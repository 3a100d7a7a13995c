package admin

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// Settings shows and changes the settings of running nodes. by is the caller's name.
type Settings interface {
	All(ctx context.Context) []api.NodeSettings
	Reload(ctx context.Context, r api.Reload, by string) ([]api.Reloaded, error)
	SetLogLevel(ctx context.Context, c api.LogLevelChange, by string) error
	LogTail(count int) ([]string, error)
}

func (h *Handler) settingsRoutes() router {
	return router{
		{"GET", "/api/cluster/settings", h.administrators(func(w http.ResponseWriter, r *http.Request) {
			answer(w, http.StatusOK, h.o.Settings.All(r.Context()))
		})},
		{"POST", "/api/cluster/settings/reload", h.administrators(h.reload)},
		{"PUT", "/api/cluster/log-level", h.administrators(h.setLogLevel)},
		{"GET", "/api/node/log", h.administrators(h.logTail)},
	}
}

func (h *Handler) reload(w http.ResponseWriter, r *http.Request) {
	var q api.Reload
	if r.ContentLength != 0 && !decodeStrictly(w, r, &q) {
		return
	}
	if q.DryRun {
		audit.Unchanged(r.Context())
	}
	results, err := h.o.Settings.Reload(r.Context(), q, caller(r).Name)
	if err == nil {
		answer(w, http.StatusOK, results)
		return
	}
	status := http.StatusBadRequest
	name := "bad_request"
	if errors.As(err, new(api.Unavailable)) {
		status = http.StatusServiceUnavailable
		name = "unavailable"
	}
	answer(w, status, api.Error{Error: name, Reason: oneLine(err), Faults: strings.Split(err.Error(), "\n")})
}

func (h *Handler) setLogLevel(w http.ResponseWriter, r *http.Request) {
	var c api.LogLevelChange
	if decodeStrictly(w, r, &c) {
		done(w, h.o.Settings.SetLogLevel(r.Context(), c, caller(r).Name))
	}
}

func (h *Handler) logTail(w http.ResponseWriter, r *http.Request) {
	count, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("count"), "50"))
	if err != nil || count < 0 {
		done(w, errors.New("count must be a number of lines, such as 50"))
		return
	}
	lines, err := h.o.Settings.LogTail(count)
	if err != nil {
		done(w, err)
		return
	}
	answer(w, http.StatusOK, lines)
}
