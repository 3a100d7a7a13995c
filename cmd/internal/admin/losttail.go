package admin

import (
	"fmt"
	"net/http"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// lostPublishes reports, for each unreplicated publish of the former primary that the request
// lists, whether this cluster has accepted the same publish too.
func (h *Handler) lostPublishes(w http.ResponseWriter, r *http.Request) {
	var list []api.LostPublish
	if !decode(w, r, &list) {
		return
	}
	if len(list) > api.LostPublishesMax {
		fail(w, http.StatusBadRequest, "bad_request", fmt.Sprintf("a request may query at most %d publishes", api.LostPublishesMax))
		return
	}
	answers := make([]string, len(list))
	for i := range list {
		answers[i] = h.o.Link.HasPublish(list[i])
	}
	answer(w, http.StatusOK, answers)
}
