package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/text/jsontext"
)

// Definitions exports and imports everything except messages. A vhost of "" means the whole
// cluster.
type Definitions interface {
	Definitions(vhost string) api.Definitions
	// ImportDefinitions merges files into the cluster on behalf of the user by. With skip, invalid
	// entries are omitted and returned in leftOut. Errors: definitions.Faults lists all errors in the
	// files, and nothing has changed; after Unavailable the import may be partial, and can be
	// repeated.
	ImportDefinitions(ctx context.Context, by, vhost string, skip bool,
		sources ...definitions.Source) (leftOut definitions.Faults, err error)
	// PreviewDefinitions says what ImportDefinitions would do, and does nothing. Errors:
	// definitions.Faults.
	PreviewDefinitions(vhost string, skip bool, sources ...definitions.Source) (api.ImportPreview, error)
	// GlobalParameters returns the cluster-wide parameters that were set explicitly.
	// SetGlobalParameter with an empty value removes one.
	GlobalParameters() []api.GlobalParameter
	SetGlobalParameter(ctx context.Context, by, name string, value json.RawMessage) error
	// Parameters lists a vhost's runtime parameters, in RabbitMQ's form.
	Parameters(vhost string) []api.Parameter
}

func (h *Handler) definitionRoutes() router {
	return router{
		{"GET", "/api/definitions", h.administrators(h.exportDefinitions)},
		{"GET", "/api/definitions/{vhost}", h.administrators(h.exportDefinitions)},
		{"GET", "/api/all-configuration", h.administrators(h.exportDefinitions)},
		{"POST", "/api/definitions", h.administrators(h.importDefinitions)},
		{"POST", "/api/definitions/{vhost}", h.administrators(h.importDefinitions)},
		{"POST", "/api/all-configuration", h.administrators(h.importDefinitions)},
		{"GET", "/api/parameters", h.policymakers(h.parameters)},
		{"GET", "/api/parameters/{component}", h.policymakers(h.parameters)},
		{"GET", "/api/parameters/{component}/{vhost}", h.policymakers(h.parameters)},
		{"GET", "/api/parameters/{component}/{vhost}/{name}", h.policymakers(h.parameter)},
		{"PUT", "/api/parameters/{component}/{vhost}/{name}", h.policymakers(h.setParameter)},
		{"DELETE", "/api/parameters/{component}/{vhost}/{name}", h.policymakers(h.clearParameter)},
	}
}

func (h *Handler) exportDefinitions(w http.ResponseWriter, r *http.Request) {
	if vhost, ok := h.inVhost(w, r); ok {
		beginJSON(w)
		// HTML escapes could push a parameter's value over its limit at an import.
		_, _ = w.Write(jsontext.Marshal(h.on(r).Definitions.Definitions(vhost)))
	}
}

func (h *Handler) importDefinitions(w http.ResponseWriter, r *http.Request) {
	vhost, ok := h.inVhost(w, r)
	if !ok {
		return
	}
	sources, err := sourcesOf(r)
	if big, ok := errors.AsType[*http.MaxBytesError](err); ok {
		fail(w, http.StatusRequestEntityTooLarge, "bad_request", fmt.Sprintf(
			"the request body exceeds the limit of %d bytes: understudy definitions import sends a larger file in parts", big.Limit))
		return
	}
	if err != nil {
		unreadable(w, err)
		return
	}
	var preview api.ImportPreview
	var leftOut definitions.Faults
	dry := isDryRun(r)
	skip := asked(r, "skip-refused")
	if dry {
		preview, err = h.on(r).Definitions.PreviewDefinitions(vhost, skip, sources...)
	} else {
		leftOut, err = h.on(r).Definitions.ImportDefinitions(r.Context(), caller(r).Name, vhost, skip, sources...)
	}
	if faults, ok := errors.AsType[definitions.Faults](err); ok {
		answer(w, http.StatusBadRequest, api.Error{Error: "bad_request", Reason: oneLine(faults), Faults: faults})
		return
	}
	if err == nil && dry {
		answer(w, http.StatusOK, preview)
		return
	}
	if err == nil && len(leftOut) > 0 {
		answer(w, http.StatusOK, api.Imported{LeftOut: leftOut})
		return
	}
	made(w, true, err)
}

// sourcesOf are the files that a request carries: its body, or those of a form.
func sourcesOf(r *http.Request) (sources []definitions.Source, err error) {
	form, err := r.MultipartReader()
	if err != nil { // the request is not a multipart form
		text, err := io.ReadAll(r.Body)
		return []definitions.Source{{Text: text}}, err
	}
	for {
		part, err := form.NextPart()
		if errors.Is(err, io.EOF) && len(sources) == 0 {
			return nil, errors.New("the form has no file: send one with curl -F file=@definitions.json")
		}
		if errors.Is(err, io.EOF) {
			return sources, nil
		}
		if err != nil {
			return nil, err
		}
		if part.FileName() == "" && part.FormName() != "file" {
			continue
		}
		text, err := io.ReadAll(part)
		if err != nil {
			return nil, err
		}
		sources = append(sources, definitions.Source{Name: part.FileName(), Text: text})
	}
}

func (h *Handler) parameters(w http.ResponseWriter, r *http.Request) {
	inList(h, w, r, visible(h, r, h.parametersOf(r)), func(p api.Parameter) string { return p.Name })
}

func (h *Handler) parameter(w http.ResponseWriter, r *http.Request) {
	one(h, w, r, visible(h, r, h.parametersOf(r)), func(p api.Parameter) bool { return p.Name == r.PathValue("name") })
}

// parametersOf returns the runtime parameters of the component, such as shovel, that the request's
// path names, or all of them if it names none.
func (h *Handler) parametersOf(r *http.Request) func(vhost string) []api.Parameter {
	return func(vhost string) []api.Parameter {
		rows := []api.Parameter{}
		for _, p := range h.on(r).Definitions.Parameters(vhost) {
			if component := r.PathValue("component"); component == "" || component == p.Component {
				if !has(caller(r), api.TagAdministrator) {
					p.Value = bridge.Redacted(p.Value)
				}
				rows = append(rows, p)
			}
		}
		return rows
	}
}
