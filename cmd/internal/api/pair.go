package api

import "fmt"

// InvitationSecondsMax limits the validity of an invitation: a week.
const InvitationSecondsMax = 7 * 24 * 3600

// NewInvitation is the body of POST /api/link/invitations.
type NewInvitation struct {
	ValidSeconds float64 `json:"valid_seconds"` // 0 is an hour
}

// Check returns an error if the validity is out of range.
func (n NewInvitation) Check() error {
	if n.ValidSeconds == 0 || (n.ValidSeconds >= 1 && n.ValidSeconds <= InvitationSecondsMax) {
		return nil
	}
	return fmt.Errorf("a validity of %v seconds is out of range: expected 1 second to 7 days", n.ValidSeconds)
}

// Invitation lets a new cluster become this cluster's standby.
type Invitation struct {
	Invitation string   `json:"invitation"` // the content of --pair-file; a secret
	Expires    int64    `json:"expires"`    // Unix ms
	Addresses  []string `json:"addresses"`  // the link addresses that the standby will connect to
	Warnings   []string `json:"warnings"`
}

// Pair lists the pinned keys of two paired sites. It holds no secret.
type Pair struct {
	Nodes []PairNode `json:"nodes"` // this site's nodes
	Other PairSite   `json:"other"`
	// Follows is set once this site has been the standby.
	Follows bool `json:"follows"`
}

// PairSite is the other site of a pair.
type PairSite struct {
	Epoch      uint64     `json:"epoch"`      // counts pairings; 0 before the first
	Invitation string     `json:"invitation"` // the SHA-256 of the secret that paired the sites
	Nodes      []PairNode `json:"nodes"`
	// Revoked has the keys of the latest former partners. They are refused even if they know the sites' secret.
	Revoked []string `json:"revoked,omitempty"`
}

// PairNode is a node's public key and link address.
type PairNode struct {
	ID      uint64 `json:"id"`
	Key     string `json:"key"` // SHA-256 of the public key; "" for a removed node
	Address string `json:"address"`
	Version uint64 `json:"version"` // rises with each change
}
