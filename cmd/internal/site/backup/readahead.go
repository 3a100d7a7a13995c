package backup

import (
	"context"
	"iter"
	"log/slog"
	"sync"

	"github.com/understudy-mq/understudy/internal/panics"
)

// Limits of the backup's log files that are fetched ahead of their use. One file is always fetched,
// whatever its size.
const (
	aheadPieces = 32
	aheadBytes  = 64 << 20
	// verifyAheadBytes is lower, because a node verifies its backups also when its memory is full.
	verifyAheadBytes = pieceBytes
)

type fetched struct {
	text []byte
	err  error
}

// readPieces yields the contents of a backup's log files in order, while it fetches the following
// ones in parallel, up to limit bytes. Encrypted files stay encrypted if the key was not given.
func (b *Backup) readPieces(ctx context.Context, pieces []pieceFile, limit int64) iter.Seq2[pieceFile, fetched] {
	return func(yield func(pieceFile, fetched) bool) {
		var fetching sync.WaitGroup
		defer fetching.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var ahead []chan fetched // the started fetches, beginning with that of pieces[i]
		var bytes int64
		for i, x := range pieces {
			for _, next := range pieces[i+len(ahead):] {
				if len(ahead) == aheadPieces || (len(ahead) > 0 && bytes+next.Bytes > limit) {
					break
				}
				done := make(chan fetched, 1)
				ahead = append(ahead, done)
				bytes += next.Bytes
				fetching.Go(func() {
					var text []byte
					err := panics.Try(slog.Default(), panics.Task, func() (err error) {
						text, err = b.read(ctx, next.Name, pieceBytesMax)
						if err == nil && !b.Locked() {
							text, err = b.decryptPiece(next.Name, text)
						}
						return err
					})
					done <- fetched{text, err}
				})
			}
			if !yield(x, <-ahead[0]) {
				return
			}
			ahead, bytes = ahead[1:], bytes-x.Bytes
		}
	}
}
