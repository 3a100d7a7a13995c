package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// unquoted stands for a value in a text that no function has quoted for a shell.
const unquoted = "\x00"

var (
	// unquotedWord matches a command up to such a value. Punctuation that is followed by a space ends the command.
	unquotedWord = regexp.MustCompile(`\b(understudy|rabbitmqctl)( +[\w/=:.,@-]*[\w/-])+ ?['"]?[\w/=:@-]*` + unquoted)
	formatVerb   = regexp.MustCompile(`%(?:\[(\d+)\])?[-+#.\d]*([a-z%])`)
	// quoting matches the functions and variables whose values are quoted words, or numbers.
	quoting = regexp.MustCompile(`^[\w.]*(ShellWord|ShellOperand|Arguments|Itoa|FormatUint)(\(|$)`)
)

// textOf returns the text that a concatenation or a call with a format produces.
func textOf(e ast.Expr) string {
	switch x := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(x.Value)
		return text
	case *ast.BinaryExpr:
		if x.Op == token.ADD {
			return textOf(x.X) + textOf(x.Y)
		}
	case *ast.CallExpr:
		for i, argument := range x.Args {
			if _, isCall := argument.(*ast.CallExpr); !isCall && formatVerb.MatchString(textOf(argument)) {
				return fillFormat(textOf(argument), x.Args[i+1:])
			}
		}
	}
	if quoting.MatchString(types.ExprString(e)) {
		return "word"
	}
	return unquoted
}

func fillFormat(format string, arguments []ast.Expr) string {
	position := 0
	return formatVerb.ReplaceAllStringFunc(format, func(verb string) string {
		parts := formatVerb.FindStringSubmatch(verb)
		if explicit, err := strconv.Atoi(parts[1]); err == nil {
			position = explicit
		} else if parts[2] != "%" {
			position++
		}
		if strings.Contains("d%", parts[2]) || position > len(arguments) {
			return "1"
		}
		return textOf(arguments[position-1])
	})
}

func TestAPrintedCommandHasOnlyQuotedWords(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || strings.HasPrefix(f.path, "interop/") || strings.Contains(f.path, "/testing/") {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n.(type) {
			case *ast.BinaryExpr, *ast.CallExpr:
				if command := unquotedWord.FindString(textOf(n.(ast.Expr))); command != "" {
					t.Errorf("%v: pass the value after %q through safetext.ShellWord", where(n), strings.TrimSuffix(command, unquoted))
					return false
				}
			}
			return true
		})
	}
}

func TestAnUnquotedWordIsFound(t *testing.T) {
	for source, want := range map[string]bool{
		`"run understudy shovels restart " + name`:                              true,
		`f("%s: understudy x %s --data=%q", err, safetext.ShellWord(a), dir)`:   true,
		`f("understudy nodes promote %d: %s", id, reason)`:                      false,
		`"understudy vhosts delete " + safetext.ShellWord(name) + ". " + other`: false,
	} {
		if e, err := parser.ParseExpr(source); err != nil || unquotedWord.MatchString(textOf(e)) != want {
			t.Errorf("%s: want %v; the error is %v", source, want, err)
		}
	}
}
