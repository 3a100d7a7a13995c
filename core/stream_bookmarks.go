package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Before feature.StreamPositions, a session kept the places of its ended stream readers. A later reader still begins its
// position there.

// bookmarksMax limits the positions of ended readers that a session keeps.
const bookmarksMax = 256

// bookmark is the position of a stream reader that has ended.
type bookmark struct {
	Queue    uint32
	Consumer uint32 // the reader's number
	Start    uint64 // digest of the reader's x-stream-offset
	Tag      uint64 // digest of its consumer tag
	Epoch    uint64 // of the connection that ended the reader; 0 if that connection had not resumed it
	positions.Place
}

func (s *sessionRow) codeBookmarks(c *codec.Coder) {
	codec.Each(c, &s.Bookmarks, func(b *bookmark) {
		c.U32(&b.Queue)
		c.U32(&b.Consumer)
		c.U64(&b.Start)
		c.U64(&b.Tag)
		c.U64(&b.Epoch)
		c.U64(&b.Offset)
		c.I64(&b.NotBefore)
	})
}

// bookmark returns the reader's present position.
func (c *consumer) bookmark() bookmark {
	r := positions.ReaderOf("", message.TableOf(c.Arguments), c.Tag)
	b := bookmark{Queue: c.Queue, Consumer: c.Number, Start: r.Start, Tag: r.Tag, Place: c.Place}
	if !c.Claim {
		b.Epoch = c.channel.session.Epoch
	}
	return b
}

// keepBookmark stores the position of a reader that ends. Any named session keeps that of a reader which
// its client has not resumed yet, because the client may have used the reader's channel for other work.
func (c *consumer) keepBookmark(cx *context) {
	s := c.channel.session
	if (!s.KeepOnClose && !c.Claim) || !cx.has(feature.StreamBookmarks) || cx.has(feature.StreamPositions) {
		return
	}
	cx.steps += len(s.Bookmarks) + len(c.Arguments)
	if len(s.Bookmarks) >= bookmarksMax {
		s.Bookmarks = slices.Delete(s.Bookmarks, 0, 1)
		if s.attached() && s.KeepOnClose { // otherwise the session itself is probably ending
			s.vhost.noteLimit(&cx.work.Limits.Bookmarks, "a session of user", s.User)
		}
	}
	s.Bookmarks = append(s.Bookmarks, c.bookmark())
	cx.touch(s)
}

// takeBookmark removes the bookmark of a new reader's predecessor: a reader of the same stream with the
// same x-stream-offset, preferably with the same tag, or else the oldest. The new reader continues there,
// unless its own connection has ended the predecessor, which is how a client starts again.
func (c *consumer) takeBookmark(cx *context) {
	s := c.channel.session
	if len(s.Bookmarks) == 0 {
		return
	}
	cx.steps += len(s.Bookmarks) * stepsVisit
	own := c.bookmark()
	alike := slices.DeleteFunc(slices.Clone(s.Bookmarks), func(b bookmark) bool { return b.Queue != own.Queue || b.Start != own.Start })
	if len(alike) == 0 {
		return
	}
	found := slices.MinFunc(alike, func(a, b bookmark) int { return cmp.Compare(a.Consumer, b.Consumer) })
	if at := slices.IndexFunc(alike, func(b bookmark) bool { return b.Tag == own.Tag }); at >= 0 {
		found = alike[at]
	}
	if found.Epoch != own.Epoch {
		c.Place = found.Place
	}
	s.Bookmarks = slices.DeleteFunc(s.Bookmarks, func(b bookmark) bool { return b == found })
	cx.touch(s)
}
