package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// isTerminal reports whether a stream is a terminal. A test for a character device would also
// accept /dev/null.
func isTerminal(stream any) bool {
	if safe, ok := stream.(safetext.Writer); ok {
		stream = safe.Raw
	}
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	return err == nil
}

const skipPromptHelp = "skip the confirmation prompt that appears on a terminal"

// asks reports whether a command that scripts run without a prompt must ask first. yes is its flag --yes.
func (c *client) asks(cmd *cobra.Command, yes bool) bool {
	return !yes && isTerminal(cmd.InOrStdin()) && isTerminal(c.out)
}

// agrees asks a question, and reports whether the operator answers yes.
func (c *client) agrees(in io.Reader, question string) bool {
	fmt.Fprintf(c.Progress, "%s [y/N] ", question)
	typed, _ := bufio.NewReader(in).ReadString('\n') // the end of input means no
	typed = strings.ToLower(strings.TrimSpace(typed))
	return typed == "y" || typed == "yes"
}
