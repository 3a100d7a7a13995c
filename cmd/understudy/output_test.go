package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestCommandsPrintNoControlCharactersAndNoPasswords(t *testing.T) {
	const name = "a\x1b[2J\x7f\u009b\u202e"
	quoted, _ := json.Marshal(name)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"reason":%s}`, quoted)
			return
		}
		list := fmt.Sprintf(`[{"name":%[1]s,"vhost":%[1]s,"user":%[1]s,"what":%[1]s,"why":%[1]s}]`, quoted)
		if r.URL.Path == "/api/status" {
			list = `{"problems":` + list + `}`
		}
		fmt.Fprint(w, list)
	}))
	defer node.Close()
	run := func(url, line string) string {
		var out strings.Builder
		cmd := root()
		cmd.SetOut(&out)
		cmd.SetArgs(append(strings.Fields(line), "--admin-url", strings.Replace(url, "://", "://me:planted@", 1)))
		if err := cmd.Execute(); err != nil {
			out.WriteString(err.Error())
		}
		if text := out.String(); strings.ContainsAny(text, "\x1b\x7f\u009b\u202e") || strings.Contains(text, "planted") {
			t.Errorf("%s printed %q", line, text)
		}
		return out.String()
	}
	for _, line := range []string{
		"queues list", "queues list --json", "users list", "vhosts list", "connections list", "problems", "users delete x",
	} {
		if text := run(node.URL, line); !strings.Contains(text, "[2J") {
			t.Errorf("%s does not show the name: %q", line, text)
		}
	}
	var rows []struct{ Name string }
	if err := json.Unmarshal([]byte(run(node.URL, "queues list --json")), &rows); err != nil || rows[0].Name != name {
		t.Errorf("--json changed the value: %q, %v", rows, err)
	}
	node.Close()
	run(node.URL, "queues list")
	run("ftp://127.0.0.1", "queues list")
}
