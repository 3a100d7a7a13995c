package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/suite/vet"
	"honnef.co/go/tools/lintcmd"
	"honnef.co/go/tools/simple"
	"honnef.co/go/tools/staticcheck"
	"honnef.co/go/tools/stylecheck"
	"honnef.co/go/tools/unused"

	"github.com/understudy-mq/understudy/cmd/internal/testing/lint/noguard"
	"github.com/understudy-mq/understudy/cmd/internal/testing/lint/unpacked"
	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

func main() {
	imports, err := importsOfThisRepository()
	if err != nil {
		fmt.Fprintln(os.Stderr, "lint:", err)
		os.Exit(2)
	}
	cmd := lintcmd.NewCommand("lint")
	cmd.ParseFlags(os.Args[1:])
	cmd.AddAnalyzers(slices.Concat(simple.Analyzers, staticcheck.Analyzers, stylecheck.Analyzers)...)
	cmd.AddAnalyzers(unused.Analyzer)
	cmd.AddBareAnalyzers(vet.Suite...)
	cmd.AddBareAnalyzers(imports, noguard.New(modulePath), unpacked.Analyzer)
	cmd.Run()
}

func importsOfThisRepository() (*analysis.Analyzer, error) {
	up, err := toolchain.Output("git", "rev-parse", "--show-cdup") // unlike --show-toplevel, it keeps symbolic links, as Go does
	if err != nil {
		return nil, err
	}
	root, err := filepath.Abs(strings.TrimSpace(up))
	if err != nil {
		return nil, err
	}
	return importAnalyzer(root)
}
