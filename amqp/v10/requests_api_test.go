package v10

import (
	"testing"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/management"
)

func TestRequestsToTheAPIAreBoundedAndEndWithTheConnection(t *testing.T) {
	r, running := newRig(t).receiver, 0
	r.api.call = func(endpoint.APIRequest, func(endpoint.APIResponse)) func() {
		running++
		return func() { running-- }
	}
	for range 2 * apiRequestsMax {
		r.requestAPI(&request{}, &management.Request{Method: "GET", Path: "/api/groups"}, nil)
	}
	if running != 1 || len(r.api.waiting) != apiRequestsMax {
		t.Errorf("%d requests run, and %d are kept", running, len(r.api.waiting))
	}
	r.api.cancel()
	r.nextAPI()
	if running != 0 {
		t.Errorf("%d requests run after the connection's end", running)
	}
}
