package noguard

import (
	"testing"

	"golang.org/x/tools/go/analysis/analysistest"
)

func TestOnlyTheFirstArgumentMayHaveAnEffect(t *testing.T) {
	dir, remove, err := analysistest.WriteFiles(map[string]string{
		"m/below/below.go": `package below

var count int

func Count() int { count++; return count }
func Peek() int  { return count }`,
		"m/a/a.go": `package a

import (
	"cmp"
	"m/below"
)

type box struct{ n int }

func (b *box) set() int  { b.n = 1; return 0 }
func (b box) local() int { b.n = 1; return b.n } // want local:""
func even(n int) int     { return odd(n - 1) }   // want even:""
func odd(n int) int      { return even(n - 1) }  // want odd:""
func indirect() int      { return below.Count() }
func fill(s []int) int   { s[0] = 1; return 0 }
func apply(any) int      { return 0 } // want apply:""

func f(b *box, c chan int, value func() int, list []func() int, i interface{ get() int }) {
	_ = cmp.Or(below.Count(), below.Peek(), b.local(), even(len(c)), int(b.n), cmp.Compare(1, 2))
	reads := func() int { return b.n }
	writes := func() int { return b.set() }
	replaced := func() int { return 0 }
	replaced = writes
	_ = cmp.Or(0, reads())
	_ = cmp.Or(0, writes())                 // want "can have an effect"
	_ = cmp.Or(0, replaced())               // want "can have an effect"
	_ = cmp.Or(0, below.Count())            // want "can have an effect"
	_ = cmp.Or(0, 1, 1+even(indirect()))    // want "can have an effect"
	_ = cmp.Or(0, b.set())                  // want "can have an effect"
	_ = cmp.Or(0, fill(nil))                // want "can have an effect"
	_ = cmp.Or(0, <-c)                      // want "can have an effect"
	_ = cmp.Or(0, value())                  // want "can have an effect"
	_ = cmp.Or(0, list[0]())                // want "can have an effect"
	_ = cmp.Or(0, i.get())                  // want "can have an effect"
	_ = cmp.Or(0, apply(b.set))             // want "can have an effect"
	_ = cmp.Or(0, apply(func() { b = nil })) // want "can have an effect"
}`,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer remove()
	analysistest.Run(t, dir, New("m"), "m/a")
}
