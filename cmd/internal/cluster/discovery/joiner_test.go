package discovery

import (
	"encoding/json"
	"net/http"
	"testing"
)

func TestAJoinerReachesOnlyItsRoutesAndOnlyAtAProtectedPort(t *testing.T) {
	routes := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	for _, c := range []struct {
		method, path string
		protected    bool
		want         int
	}{
		{"POST", "/api/cluster/members", true, 200},
		{"POST", "/api/cluster/members", false, 503},
		{"GET", "/api/cluster", false, 503},
		{"DELETE", "/api/cluster/members", true, 404},
		{"GET", "/api/definitions", true, 404},
		{"G T", "%", true, 404},
	} {
		text, _ := json.Marshal(question{Joiner: &joinRequest{Method: c.method, Path: c.path}})
		var got probeResult
		if err := json.Unmarshal(AnswerJoiner(t.Context(), text, routes, c.protected), &got); err != nil || got.Status != c.want {
			t.Errorf("%+v: status %d, error %v", c, got.Status, err)
		}
	}
}
