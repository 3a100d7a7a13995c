package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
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
		fmt.Fprintln(out, "understudy: warning:", console.Cell(text))
	}
}

type safeError struct{ error }

func (e safeError) Error() string { return safetext.Escape(safetext.Redact(e.error.Error())) }

func (e safeError) Unwrap() error { return e.error }

// forBodies returns the writer for message bodies. A pipe or a file gets them unchanged.
func forBodies(out io.Writer) io.Writer {
	safe, ok := out.(safetext.Writer)
	if !ok || console.IsScreen(safe.Raw) {
		return out
	}
	return safe.Raw
}

// stderrLogger returns a logger that writes text to standard error. level must be valid.
func stderrLogger(level string) *slog.Logger {
	logger, _ := telemetry.NewLogger(os.Stderr, level, "text") // it fails only for an unknown level or format
	return logger
}

// printResult prints v as JSON if asJSON is set, and otherwise the formatted text and a newline.
func printResult(out io.Writer, asJSON bool, v any, format string, args ...any) error {
	if asJSON {
		return json.NewEncoder(out).Encode(v)
	}
	_, err := fmt.Fprintf(out, format+"\n", args...)
	return err
}

// instant formats a time in UTC, as --at accepts it. The zero time is empty.
func instant(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return console.Time(t.UnixMilli())
}

// reporterFor returns a reporter for a command's standard error. With --json it writes only to a
// terminal, because a script may parse both streams together.
func reporterFor(cmd *cobra.Command) console.Reporter {
	r := console.Reporter{Out: cmd.ErrOrStderr(), Terminal: console.IsScreen(cmd.ErrOrStderr())}
	if asJSON, _ := cmd.Flags().GetBool("json"); asJSON && !r.Terminal {
		return console.Reporter{}
	}
	return r
}

// working reports that a command is still busy, until stop is called.
func working(cmd *cobra.Command, activity string) (stop func()) {
	return reporterFor(cmd).Start(func() string { return activity })
}

// pageBytes is the amount of output that a listing collects before it writes.
const pageBytes = 64 << 10

// pagedWriter passes its input on in pages. Unlike a bufio.Writer it splits no write, as a safetext.Writer requires.
type pagedWriter struct {
	out  io.Writer
	page []byte
}

func (w *pagedWriter) Write(b []byte) (int, error) {
	if w.page = append(w.page, b...); len(w.page) < pageBytes {
		return len(b), nil
	}
	return len(b), w.flush()
}

func (w *pagedWriter) flush() error {
	_, err := w.out.Write(w.page)
	w.page = w.page[:0]
	return err
}

// textTable collects rows, and prints them in aligned columns.
type textTable struct {
	out     *pagedWriter
	aligned *tabwriter.Writer
}

func newTable(out io.Writer, titles []string) textTable {
	t := textTable{out: &pagedWriter{out: out}}
	t.aligned = tabwriter.NewWriter(t.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t.aligned, strings.Join(titles, "\t"))
	return t
}

func (t textTable) add(row []any) {
	cells := make([]string, len(row))
	for i, v := range row {
		cells[i] = console.Cell(v)
	}
	fmt.Fprintln(t.aligned, strings.Join(cells, "\t"))
}

func (t textTable) print() error {
	if err := t.aligned.Flush(); err != nil {
		return err
	}
	return t.out.flush()
}

// table prints rows under their titles.
func table(out io.Writer, titles []string, rows [][]any) error {
	t := newTable(out, titles)
	for _, row := range rows {
		t.add(row)
	}
	return t.print()
}

// orDash returns the text, or a dash for an empty table cell.
func orDash(s string) string { return cmp.Or(s, "-") }

// section prints a blank line and a table, or nothing if there are no rows.
func section(c *client, titles []string, rows [][]any) error {
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(c.out)
	return table(c.out, titles, rows)
}

func seconds(s *float64) string {
	if s == nil {
		return "never"
	}
	return strconv.FormatFloat(*s, 'f', 1, 64)
}
