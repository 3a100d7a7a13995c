package entry

// KindProgress is of feature level 2.
const KindProgress = KindLetterRead + 1

// Progress says how far the consumer Tag of a stream has come: all messages before Offset are
// settled. The node that serves it says so now and then, so that the consumer of a named session
// goes on from there wherever it comes back.
type Progress struct {
	Ref
	Tag    string
	Offset uint64
}

// Kind implements Command.
func (*Progress) Kind() Kind { return KindProgress }

func (x *Progress) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Tag)
	c.u64(&x.Offset)
}
