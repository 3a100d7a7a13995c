package v10

import (
	"fmt"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/management"
)

const (
	// apiRequestsMax is how many of a connection's requests to the admin API may be unanswered.
	apiRequestsMax = 64
	// unreadBytesMax is how much a connection may leave unread before it gets no further response
	// of the admin API.
	unreadBytesMax = 16 << 20
)

// apiRequests are a connection's requests to the admin API. They run one at a time, in order.
type apiRequests struct {
	call    func(endpoint.APIRequest, func(endpoint.APIResponse)) (stop func())
	waiting []apiRequest // the first request is running
	stop    func()       // cancels the running request
}

type apiRequest struct {
	*request
	endpoint.APIRequest
}

// requestAPI queues a request. bodyErr says why the body could not be parsed.
func (r *receiver) requestAPI(q *request, in *management.Request, bodyErr error) {
	x, err := in.ForAPI()
	switch {
	case bodyErr != nil:
		r.out.Notify(responseNotice{q, management.Response{Status: 400, Body: "the body must be one amqp-value or data section"}})
	case err != nil:
		r.out.Notify(responseNotice{q, management.Response{Status: 400, Body: "the body: " + err.Error()}})
	case len(r.api.waiting) >= apiRequestsMax:
		text := fmt.Sprintf("%d requests to /api/ are unanswered: wait for their responses", apiRequestsMax)
		r.out.Notify(responseNotice{q, management.Response{Status: 429, Body: text}})
	default:
		if r.api.waiting = append(r.api.waiting, apiRequest{q, x}); len(r.api.waiting) == 1 {
			r.runAPI()
		}
	}
}

func (r *receiver) runAPI() {
	q := r.api.waiting[0]
	r.api.stop = r.api.call(q.APIRequest, func(x endpoint.APIResponse) {
		if len(r.api.waiting) == 0 { // the client has left
			return
		}
		r.out.Notify(apiNotice{q.request, management.FromAPI(x)})
	})
}

// nextAPI starts the next queued request to the admin API. It is called only once the writing
// goroutine has taken the previous response, so that responses cannot pile up.
func (r *receiver) nextAPI() {
	if len(r.api.waiting) == 0 {
		return
	}
	r.api.waiting[0] = apiRequest{}
	if r.api.waiting = r.api.waiting[1:]; len(r.api.waiting) > 0 {
		r.runAPI()
	}
}

// cancel ends the running request, and drops the others.
func (a *apiRequests) cancel() {
	if len(a.waiting) > 0 {
		a.stop()
		a.waiting = nil
	}
}

// apiNotice is a response of the admin API.
type apiNotice responseNotice

func (n apiNotice) send(s *sender) {
	unread := s.held
	for _, l := range s.links {
		for i := range l.responses {
			unread += len(l.responses[i].Record)
		}
	}
	if unread > unreadBytesMax {
		n.response = management.Response{Status: 507, Body: fmt.Sprintf(
			"the request has ended with status %d, but its response is dropped: receive the earlier responses first", n.response.Status)}
	}
	s.respond(n.request, n.response)
	s.call((*receiver).nextAPI)
}
