package api

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// NextCommand is the command that leads out of a problem in the cluster's present state.
type NextCommand struct {
	Words []string `json:"words"` // the arguments of understudy
	At    string   `json:"at"`    // AtThisSite or AtOtherSite
	// If is a condition that only an operator can check: IfOtherSiteLost, or "" for none.
	If string `json:"if,omitempty"`
}

// The values of NextCommand.At and NextCommand.If.
const (
	AtThisSite  = "here"
	AtOtherSite = "other-site"
	// IfOtherSiteLost means that the other site is certainly down, or has lost its data.
	IfOtherSiteLost = "other-site-lost"
)

// Command returns a command for this site without a condition.
func Command(words ...string) NextCommand { return NextCommand{Words: words, At: AtThisSite} }

// Forced returns c with --force, and with the confirmation of the cluster other unless that is "".
func (c NextCommand) Forced(other string) NextCommand {
	c.Words = append(slices.Clip(c.Words), "--force")
	if other != "" {
		c.Words = append(c.Words, "--other-site", other)
	}
	return c
}

// AfterLoss returns c with the condition IfOtherSiteLost.
func (c NextCommand) AfterLoss() *NextCommand {
	c.If = IfOtherSiteLost
	return &c
}

// Elsewhere returns c as a command for the other site.
func (c NextCommand) Elsewhere() *NextCommand {
	c.At = AtOtherSite
	return &c
}

// String returns the command line.
func (c NextCommand) String() string {
	line := "understudy"
	for _, word := range c.Words {
		line += " " + safetext.ShellWord(word)
	}
	return line
}
