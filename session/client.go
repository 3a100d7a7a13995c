package session

import (
	"crypto/sha256"
	"encoding/base64"

	"github.com/understudy-mq/understudy/core/entry"
)

// Client has the machine know a session's Attach.ClientID, where the feature level allows it
// (Grant.Identified). A taken id is refused with core.CodePreconditionFailed.
type Client struct {
	// Links means that each consumer has its own channel, and that the endpoint closes a channel
	// after a refusal. A revoked read permission then ends only those channels.
	Links  bool
	Sole   bool   // no other connection to the vhost may have the id
	Parent uint64 // of an Attach.Part: the session of its connection
}

// ClientDigest returns a client id as the machine knows it; "" for "".
func ClientDigest(id string) string {
	if id == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}

// identify returns the command that attaches s.
func (s *Session) identify(a Attach, cmd entry.Attach) *entry.AttachClient {
	x := &entry.AttachClient{Attach: cmd}
	if s.grant.Identified = a.Client != nil; s.grant.Identified && s.level != nil {
		level, _ := s.level(s.home.Group)
		s.grant.Identified = level >= entry.LevelGuards
	}
	if s.grant.Identified {
		x.ClientID = ClientDigest(a.ClientID)
		x.Sole = a.Client.Sole
		x.Parent = a.Client.Parent
	}
	return x
}

// encodeAttach encodes a plain Attach, which every feature level reads, unless x says more.
func encodeAttach(x *entry.AttachOwned) []byte {
	switch {
	case x.Owner != "" || x.Unreadable != "":
		return entry.Append(nil, x)
	case x.ClientID != "" || x.Parent != 0:
		return entry.Append(nil, &x.AttachClient)
	}
	return entry.Append(nil, &x.Attach)
}
