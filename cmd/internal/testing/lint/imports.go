package main

import (
	_ "embed"
	"regexp"
	"strings"

	"github.com/OpenPeeDeeP/depguard/v2"
	"go.yaml.in/yaml/v3"
	"golang.org/x/tools/go/analysis"
)

const modulePath = "github.com/understudy-mq/understudy"

//go:embed imports.yaml
var importRules string

// importAnalyzer returns depguard with the rules of imports.yaml, for the repository at an absolute path.
func importAnalyzer(root string) (*analysis.Analyzer, error) {
	text := strings.NewReplacer("~/", modulePath+"/", "~areas/", modulePath+"/cmd/internal/").Replace(importRules)
	var lists depguard.LinterSettings
	if err := yaml.Unmarshal([]byte(text), &lists); err != nil {
		return nil, err
	}
	for _, list := range lists {
		list.ListMode = "lax"
		for i, pattern := range list.Files { // depguard matches absolute paths
			if path := strings.TrimPrefix(pattern, "!"); path != "$test" {
				list.Files[i] = strings.TrimSuffix(pattern, path) + regexp.QuoteMeta(root) + "/" + path
			}
		}
	}
	return depguard.NewAnalyzer(&lists)
}
