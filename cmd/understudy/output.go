package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// protectOutput keeps control characters out of a command's output and errors, and the passwords of
// URLs out of its errors.
func protectOutput(cmd *cobra.Command) {
	cmd.SetOut(safetext.Writer{Raw: cmd.OutOrStdout()})
	if run := cmd.RunE; run != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if err := run(cmd, args); err != nil {
				return safeError{err}
			}
			return nil
		}
	}
}

// warn prints each warning on a line.
func warn(out io.Writer, warnings []string) {
	for _, text := range warnings {
		fmt.Fprintln(out, "understudy: warning:", cell(text))
	}
}

type safeError struct{ error }

func (e safeError) Error() string { return safetext.Escape(safetext.Redact(e.error.Error())) }

func (e safeError) Unwrap() error { return e.error }

// forBodies returns the writer for message bodies. A pipe or a file gets them unchanged.
func forBodies(out io.Writer) io.Writer {
	safe, ok := out.(safetext.Writer)
	if !ok || isScreen(safe.Raw) {
		return out
	}
	return safe.Raw
}
