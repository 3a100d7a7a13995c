package main

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestProblemsCheckExitsAsAMonitoringPlugin(t *testing.T) {
	const warning = `[{"id":"guest","severity":"warning"}]`
	for _, c := range []struct {
		problems, status string // response bodies; an empty one gives a 404
		code             int
		prints           string
	}{
		{"[]", `{"verdict":"ok"}`, 0, "all is well"},
		{warning, `{"verdict":"warning","problems":` + warning + `}`, 1, "(guest,"},
		{"[]", `{"verdict":"critical","problems":[{"id":"disk"}]}`, 2, "(disk,"},
		{"[]", `{"verdict":"unknown","unknown":["no answer yet"]}`, 3, "unknown: no answer yet"},
		{"[]", `{"verdict":"of a later release"}`, 3, ""},
		{"[]", "", 3, ""},
		{"", `{"verdict":"ok"}`, 3, ""},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body := map[string]string{"/api/problems": c.problems, "/api/status": c.status}[r.URL.Path]
			if body == "" {
				w.WriteHeader(http.StatusNotFound)
			}
			_, _ = w.Write([]byte(body))
		}))
		run := func(args ...string) (string, error) {
			var out bytes.Buffer
			cmd := root()
			cmd.SetOut(&out)
			cmd.SetArgs(append(args, "--admin-url", node.URL))
			err := cmd.Execute()
			return out.String(), err
		}
		var exit exitError
		out, err := run("problems", "--check")
		errors.As(err, &exit)
		if exit.code != c.code || (err == nil) != (c.code == 0) || !strings.Contains(out, c.prints) {
			t.Errorf("%+v: exit code %d, %v, %q", c, exit.code, err, out)
		}
		if _, err := run("problems"); (err != nil) != (c.problems == "" || c.status == "") || errors.As(err, &exit) {
			t.Errorf("%+v, without --check: %v", c, err)
		}
		node.Close()
	}
}
