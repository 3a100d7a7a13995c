package encryption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// passPause separates two passes over the files. It gives the log time to stop writing to files
	// with an outdated key.
	passPause = 250 * time.Millisecond
	// busyTimeout is how long the same files may stay in use before a rewrite gives up.
	busyTimeout = 2 * time.Minute
)

// BeginRewrite starts to rewrite the files that do not use the current encryption key, unless that
// is already running. It returns at once.
func (s *Service) BeginRewrite() api.NodeEncryption {
	s.mu.Lock()
	if !s.rewriting && !s.o.Keys.IsZero() {
		s.rewriting = true
		s.rewritten = 0
		s.rewriteErr = nil
		s.wanted <- struct{}{}
	}
	s.mu.Unlock()
	return s.Last()
}

func (s *Service) finishRewrite(ctx context.Context, err error) {
	s.mu.Lock()
	s.rewriting = false
	s.rewriteErr = err
	bytes := s.rewritten
	s.mu.Unlock()
	if err == nil {
		s.o.Logger.Info("no file has an outdated encryption key", "rewritten_bytes", bytes)
	} else if ctx.Err() == nil {
		s.o.Logger.Warn("the rewrite of files with an outdated encryption key has failed", "error", err)
	}
}

// rewrite rewrites all files that do not use the current encryption key. It ends after two passes
// find none, because one pass can miss a file that is being renamed or linked.
func (s *Service) rewrite(ctx context.Context) error {
	if err := s.reload(ctx); err != nil {
		return err
	}
	for clean, progressed := 0, time.Now(); ; {
		files, u := s.count()
		if u.err != nil {
			return u.err
		}
		current := s.current()
		files = slices.DeleteFunc(files, func(f *datadir.File) bool { return f.Key == current })
		clean++
		if len(files) > 0 {
			clean = 0
		}
		if clean == 2 {
			return nil
		}
		done, err := s.pass(ctx, files)
		switch {
		case err != nil:
			return err
		case done > 0:
			progressed = time.Now()
		case len(files) > 0 && time.Since(progressed) > busyTimeout:
			return fmt.Errorf("%s has been in use for %v: check the node's log and its free disk space", files[0].Paths[0], busyTimeout)
		}
		if !task.Sleep(ctx, passPause) {
			return ctx.Err()
		}
	}
}

// pass rewrites as many files as it can, and returns their number and the first failure.
func (s *Service) pass(ctx context.Context, files []*datadir.File) (done int, failed error) {
	for _, f := range files {
		switch err := s.rewriteFile(ctx, f); {
		case ctx.Err() != nil:
			return done, ctx.Err()
		case err == nil:
			done++
		case !errors.Is(err, atrest.ErrBusy) && !errors.Is(err, os.ErrNotExist):
			failed = cmp.Or(failed, fmt.Errorf("cannot rewrite %s: %w", f.Paths[0], err))
		}
	}
	return done, failed
}

// rewriteFile rewrites one file with the current key. It rests after each step for as long as the
// step took, which leaves at least half of the disk's time to the clients.
func (s *Service) rewriteFile(ctx context.Context, f *datadir.File) error {
	if spare := s.o.Spare(); spare < f.Bytes {
		return fmt.Errorf("its copy needs %d bytes above --disk-free-min, and there are %d: free some space", f.Bytes, max(0, spare))
	}
	fs, began := s.o.Dir.Encrypting(), time.Now()
	err := fs.Rewrite(f.Paths[0], func(bytes int64) error {
		s.mu.Lock()
		s.rewritten += bytes
		s.mu.Unlock()
		task.Sleep(ctx, time.Since(began))
		err := ctx.Err()
		began = time.Now()
		return err
	})
	for _, link := range f.Paths[1:] {
		if err == nil {
			_ = fs.Relink(f.Paths[0], link, f.Is) // otherwise the next pass copies it
		}
	}
	return err
}
