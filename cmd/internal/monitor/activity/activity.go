package activity

import (
	"context"
	"io"
)

type observerKey struct{}

// Observe returns a context through which slow work reports its progress to observer, which must
// not block.
func Observe(ctx context.Context, observer func(step string)) context.Context {
	return context.WithValue(ctx, observerKey{}, observer)
}

// Note reports that a step has advanced. The step is a phrase such as "rewinding".
func Note(ctx context.Context, step string) {
	if observer, ok := ctx.Value(observerKey{}).(func(string)); ok {
		observer(step)
	}
}

// Writer returns a writer that discards its input, and reports each write as progress.
func Writer(ctx context.Context, step string) io.Writer {
	return writer(func() { Note(ctx, step) })
}

type writer func()

func (w writer) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}
