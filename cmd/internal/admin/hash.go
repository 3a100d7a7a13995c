package admin

import (
	"net/http"

	"github.com/understudy-mq/understudy/session/auth"
)

// passwordBytesMax limits the length of a password to be hashed.
const passwordBytesMax = 1024

// hashPassword serves the hash of the {password} in the path, for use as a user's password_hash.
// RabbitMQ uses GET. POST is accepted too, which keeps the password out of a browser's history.
func (h *Handler) hashPassword(w http.ResponseWriter, r *http.Request) {
	password := r.PathValue("password")
	if len(password) > passwordBytesMax {
		fail(w, http.StatusBadRequest, "bad_request", "password is too long")
		return
	}
	answer(w, http.StatusOK, map[string]string{"ok": auth.HashPassword(password)})
}
