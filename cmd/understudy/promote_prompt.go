package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// liveSeconds is how recently a primary must have answered to count as running.
const liveSeconds = 10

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

// confirmPromotion asks for the name of a primary that still runs, and returns an error unless the
// operator types it.
func (c *client) confirmPromotion(in io.Reader) error {
	var p api.LinkPlan
	if err := c.Fetch("/api/link/plan", &p); err != nil {
		return err
	}
	var l api.Link
	if err := c.Fetch("/api/link", &l); err != nil {
		return err
	}
	if p.Role != api.RoleStandby || !primaryRuns(&p, &l) {
		return nil
	}
	fmt.Fprintf(c.Progress, "The primary %q is running. If it is not fenced, both clusters will serve clients (split brain),\n"+
		"and messages that it confirms from now on will be missing here. \"understudy standby switchover\" loses nothing.\n"+
		"Type the primary's name to promote this standby anyway: ", p.Source)
	typed, _ := bufio.NewReader(in).ReadString('\n') // the end of input is a wrong name
	if strings.TrimSpace(typed) != p.Source || p.Source == "" {
		return fmt.Errorf("the standby was not promoted: the name is not %q", p.Source)
	}
	return nil
}

// primaryRuns reports whether an unfenced primary has just answered, if only to refuse this
// standby.
func primaryRuns(p *api.LinkPlan, l *api.Link) bool {
	if slices.ContainsFunc(l.Sources, func(s api.LinkSource) bool { return s.Fenced }) {
		return false
	}
	return p.Refused || (p.Silent != nil && *p.Silent < liveSeconds)
}

// agrees asks a question, and reports whether the operator answers yes.
func (c *client) agrees(in io.Reader, question string) bool {
	fmt.Fprintf(c.Progress, "%s [y/N] ", question)
	typed, _ := bufio.NewReader(in).ReadString('\n') // the end of input means no
	typed = strings.ToLower(strings.TrimSpace(typed))
	return typed == "y" || typed == "yes"
}
