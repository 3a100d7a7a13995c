package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/admin/definitions"
	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func (f *fake) Definitions(vhost string) api.Definitions {
	return api.Definitions{RabbitVersion: "of " + vhost}
}

func (f *fake) PreviewDefinitions(vhost string, skip bool, _ ...definitions.Source) (api.ImportPreview, error) {
	return api.ImportPreview{Left: 7}, f.called("preview %q, skip %v", vhost, skip)
}

func (f *fake) ImportDefinitions(
	_ context.Context, by, vhost string, skip bool, sources ...definitions.Source,
) (definitions.Faults, error) {
	if skip {
		return definitions.Faults{"line 1: that"}, f.called("%s imports what is good", by)
	}
	return nil, f.called("%s imports %d bytes into %q", by, len(sources[0].Text), vhost)
}

func (f *fake) GlobalParameters() []api.GlobalParameter { return f.globals }

func (f *fake) SetGlobalParameter(_ context.Context, by, name string, value json.RawMessage) error {
	return f.called("%s sets %s to %s", by, name, value)
}

func (f *fake) SetParameter(_ context.Context, by, component, vhost, name string, value json.RawMessage) error {
	return f.called("%s sets %s %s of %s to %s", by, component, name, vhost, value)
}

func (f *fake) Migrations(context.Context, []string) ([]api.Migration, error) { return nil, nil }

func (f *fake) SetMigration(_ context.Context, by, vhost string, x api.NewMigration) error {
	return f.called("%s sets the migration of %s to %s", by, vhost, x.Mode)
}

func (f *fake) Agreed(context.Context, string) (api.Agreed, error) { return api.Agreed{}, nil }

func (f *fake) SetAgreed(_ context.Context, vhost string, _ api.Agreed) error {
	return f.called("set the agreed definitions of %s", vhost)
}

func (f *fake) Shovels(context.Context, string) []api.Shovel { return []api.Shovel{{Name: "s"}} }

func (f *fake) FederationLinks(context.Context, string) []api.FederationLink { return nil }

func (f *fake) RestartBridge(_ context.Context, component, vhost, name string) error {
	return f.called("restart %s %s of %s", component, name, vhost)
}

func (f *fake) Parameters(string) []api.Parameter {
	return []api.Parameter{{Component: "a", Vhost: "/", Name: "x"}, {Component: "b", Vhost: "/", Name: "y"}}
}

func TestDefinitionsAreForAdministrators(t *testing.T) {
	for _, path := range []string{"/api/definitions", "/api/definitions/%2F"} {
		for method, body := range map[string]string{"GET": "", "POST": "{}"} {
			f := &fake{vhost: "/"}
			if w := f.call(method, path, body, as("monitoring")); w.Code != 403 || f.calls != nil {
				t.Errorf("%s %s as a monitor: %d, calls %v, want 403 and none", method, path, w.Code, f.calls)
			}
		}
	}
	f := &fake{}
	if w := f.call("GET", "/api/definitions/%2F", ""); w.Code != 200 || !strings.Contains(w.Body.String(), `"rabbit_version":"of /"`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := f.call("POST", "/api/definitions/%2F", "{}"); w.Code != 204 || f.calls[0] != `guest imports 2 bytes into "/"` {
		t.Errorf("%d %v", w.Code, f.calls)
	}
	if w := f.call("POST", "/api/definitions", `"`+strings.Repeat("x", bigBodyBytesMax)+`"`); w.Code != 413 {
		t.Errorf("a body that is too big: %d, want 413", w.Code)
	}
}

func TestAFormsFilesAreImported(t *testing.T) {
	const form = "--x\r\nContent-Disposition: form-data; name=\"redirect\"\r\n\r\nno\r\n--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.json\"\r\n\r\n{  }\r\n--x--\r\n"
	with := func(kind string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set("Content-Type", kind) }
	}
	f := &fake{}
	if w := f.call("POST", "/api/definitions", form, with("multipart/form-data; boundary=x")); w.Code != 204 ||
		f.calls[0] != `guest imports 4 bytes into ""` {
		t.Errorf("%d %s %v", w.Code, w.Body, f.calls)
	}
	f = &fake{}
	if w := f.call("POST", "/api/definitions", "--x--\r\n", with("multipart/form-data; boundary=x")); w.Code != 400 ||
		!strings.Contains(w.Body.String(), "no file") {
		t.Errorf("a form without a file: %d %s", w.Code, w.Body)
	}
	for _, kind := range []string{"", "application/x-www-form-urlencoded", "text/plain"} { // content types that curl users send
		f = &fake{}
		if w := f.call("POST", "/api/definitions", "{}", with(kind)); w.Code != 204 {
			t.Errorf("content type %q: %d %s", kind, w.Code, w.Body)
		}
	}
}

func TestAnImportThatSkipsRefusedEntriesListsThem(t *testing.T) {
	if w := (&fake{}).call("POST", "/api/definitions?skip-refused=true", "{}"); w.Code != 200 ||
		strings.TrimSpace(w.Body.String()) != `{"left_out":["line 1: that"]}` {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestEveryFaultOfADefinitionsFileIsAnswered(t *testing.T) {
	for _, c := range []struct {
		err    error
		status int
		text   string
	}{
		{definitions.Faults{"one", "two"}, 400, `{"error":"bad_request","reason":"one; two","faults":["one","two"]}`},
		{api.Unavailable{Err: errors.New("not now")}, 503, "not now"},
	} {
		w := (&fake{verb: c.err}).call("POST", "/api/definitions", "{}")
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.text) {
			t.Errorf("%d %s, want %d with %s", w.Code, w.Body, c.status, c.text)
		}
	}
}

func TestParametersByComponent(t *testing.T) {
	for path, want := range map[string]string{"": "xy", "/a": "x", "/b/%2F": "y", "/none": ""} {
		body := (&fake{}).call("GET", "/api/parameters"+path, "").Body.String()
		got := ""
		for _, name := range []string{"x", "y"} {
			if strings.Contains(body, `"name":"`+name+`"`) {
				got += name
			}
		}
		if got != want {
			t.Errorf("%s: %s, want %q", path, body, want)
		}
	}
}
