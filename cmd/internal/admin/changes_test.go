package admin

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

func TestEveryChangingRouteLeavesOneRecord(t *testing.T) {
	f := &fake{}
	h := f.handler()
	routes := h.securedRoutes()
	for i := range routes {
		routes[i].serve = func(http.ResponseWriter, *http.Request) {}
	}
	var names []string
	for _, x := range h.recordChanges(routes) {
		name, want := x.method+" "+x.path, 1
		if x.method == "GET" || slices.Contains(unrecorded, name) {
			want = 0
		}
		f.records = nil
		x.serve(httptest.NewRecorder(), httptest.NewRequest(x.method, "/x?dry-run=true", nil))
		if len(f.records) != want {
			t.Errorf("%s leaves the records %+v, want %d", name, f.records, want)
		}
		names = append(names, name)
	}
	for _, name := range slices.AppendSeq(slices.Clone(unrecorded), maps.Keys(requestEvents)) {
		if !slices.Contains(names, name) {
			t.Errorf("there is no route %s", name)
		}
	}
}

func TestARequestIsRecordedOnceIfItChangesSomething(t *testing.T) {
	for _, x := range []struct{ method, path, body, want string }{
		{"DELETE", "/api/queues/%2F/q", "", "queue_deleted"},
		{"DELETE", "/api/queues/%2F/q/contents?dry-run=true", "", "queue_purged"},
		{"PUT", "/api/queues/%2F/q", "{", ""},
		{"POST", "/api/bindings/%2F/e/x/q/q", "{}", "request"},
		{"POST", "/api/upgrade/finish", "", "upgrade_finished"},
		{"POST", "/api/queues/%2F/q/get", `{"ackmode":"ack_requeue_false"}`, "messages_taken"},
		{"POST", "/api/queues/%2F/q/get", `{"ackmode":"ack_requeue_true"}`, ""},
		{"POST", "/api/queues/%2F/q/move?dry-run=true", `{"to":"x"}`, ""},
	} {
		f, got := &fake{}, ""
		answer := f.call(x.method, x.path, x.body)
		for _, e := range f.records {
			got += e.Event
		}
		if got != x.want {
			t.Errorf("%s %s is answered with %d, and leaves %+v, want %q", x.method, x.path, answer.Code, f.records, x.want)
		}
	}
}
