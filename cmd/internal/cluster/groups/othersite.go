package groups

import (
	"context"

	"github.com/understudy-mq/understudy/core/message"
)

// OtherSite supplies the messages that no replica of this cluster can read. Its methods return nothing if it cannot.
type OtherSite interface {
	// Contents returns the first of the contents, and perhaps some of the next.
	Contents(ctx context.Context, group uint64, contents []message.Part) [][]byte
	// Stream returns the first messages of a range of offsets, in the format of a stream's files.
	// Without them, later says that the primary of this standby may still have them.
	Stream(ctx context.Context, group, stream, from, to uint64) (data []byte, later bool)
}

// UseOtherSite sets the result of OtherSite.
func (s *Set) UseOtherSite(site OtherSite) { s.otherSite.Store(&site) }

// OtherSite returns the last source of repairs, or nil.
func (s *Set) OtherSite() OtherSite {
	if site := s.otherSite.Load(); site != nil {
		return *site
	}
	return nil
}
