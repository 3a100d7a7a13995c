package selector

import (
	"strings"
	"testing"
)

var erlangNames = strings.NewReplacer("$n", `{'ident',<<"n">>}`, "$s", `{'ident',<<"s">>}`, "$x", `{'ident',<<"missing">>}`)

func TestACompiledSelectorMatchesAndItsNegationDoesNot(t *testing.T) {
	for _, term := range []string{
		`'true'`, `true`, ` { not , false } `, `{'=',$s,<<"red">>}`, `{'<>',$s,<<"it's \"\\">>}`, `{'and',{'>=',$n,5},{'<=',$n,5.0E0}}`,
		`{'or',{'<',$n,-1},{'>',$n,4.5}}`, `{'=',{'/',$n,2},2.5}`, `{'=',{'/',1,{'/',2,$n}},2.5}`,
		`{'=',{'*',{'-',$n,2},2},{'+',{'/',10,2},{'+',1}}}`, `{'=',{'-',$n},-5}`, `{'is_null',$x}`, `{'not_null',$n}`,
		`{'between',$n,1,5}`, `{'not_between',$n,6,7}`, `{'in',$s,[<<"blue">>,<<"red">>]}`, `{'not_in',$s,[<<"blue">>]}`,
		`{'like',$s,<<"r%">>,'no_escape'}`, `{'not_like',$s,<<"r!%">>,<<"!">>}`,
	} {
		for text, want := range map[string]bool{term + ".": true, "{'not'," + term + "}.": false} {
			if s, err := ParseErlang(erlangNames.Replace(text)); err != nil || s.Matches(lookUp) != want {
				t.Errorf("%s: want %v; the error is %v", text, want, err)
			}
		}
	}
}

func TestAMalformedCompiledSelectorIsRefused(t *testing.T) {
	whole := erlangNames.Replace(`{'and',{'in',$s,[<<"a">>,<<"b">>]},{'=',$n,1}}.`)
	texts := []string{whole + "x", `{'xor',1,2}.`, `{'=',1}.`, `{'ident',1}.`, `other.`, `1+1.`, `<<.`, `<<"a"b">>.`, `<<"\n">>.`,
		strings.Repeat("[", 10_000), strings.Repeat("1", 20_000)}
	for length := range whole {
		texts = append(texts, whole[:length])
	}
	for _, text := range texts {
		if _, err := ParseErlang(text); err == nil {
			t.Errorf("%.80s is accepted", text)
		}
	}
}

func FuzzParseErlang(f *testing.F) {
	f.Add(erlangNames.Replace(`{'and',{'in',$s,[<<"a">>,<<"\"">>]},{'between',{'/',$n,0},-1,2.0E3}}.`))
	f.Add(erlangNames.Replace(`{'not_like',$s,<<"r!%">>,<<"!">>}.`))
	f.Fuzz(func(_ *testing.T, text string) {
		if s, err := ParseErlang(text); err == nil {
			s.Matches(lookUp)
		}
	})
}
