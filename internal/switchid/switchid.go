package switchid

import (
	"crypto/sha256"

	"github.com/google/uuid"
)

const version = 8

// New returns the id of a switchover to the cluster standby.
func New(standby string) string { return withTarget(uuid.New(), standby).String() }

// HasTarget reports whether an id names a standby.
func HasTarget(id string) bool {
	u, err := uuid.Parse(id)
	return err == nil && u.Version() == version
}

// Excludes reports whether an id names another cluster than standby.
func Excludes(id, standby string) bool {
	if !HasTarget(id) {
		return false
	}
	u := uuid.MustParse(id)
	return u != withTarget(u, standby)
}

func withTarget(u uuid.UUID, standby string) uuid.UUID {
	u[6] = u[6]&0x0f | version<<4
	sum := sha256.Sum256(append(u[:9:9], standby...)) // the ninth byte has the UUID's variant
	copy(u[9:], sum[:])
	return u
}
