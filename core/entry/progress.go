package entry

// KindProgress needs feature.Streams.
const KindProgress = KindLetterRead + 1

// Progress records that the stream consumer Tag has settled all messages before Offset. Its node
// submits it periodically, so that a named session's consumer can resume there on any node.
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
