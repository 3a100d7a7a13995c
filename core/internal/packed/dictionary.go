package packed

const (
	// dictionaryBytes is the memory that a dictionary may always take. Each row of its table allows one more
	// byte, so frequent texts find room even after unique ones have filled the dictionary.
	dictionaryBytes = 192 << 10
	// termBytes is the memory that a term takes besides its text.
	termBytes = 80
)

// dictionary keeps each of a table's frequent texts once.
type dictionary struct {
	ids    map[string]uint32
	terms  []term // by id
	free   []uint32
	recent uint32 // the id that use last returned
	bytes  int
}

type term struct {
	text string
	uses int
}

// use counts a use of a text, which must not be empty. It returns false if there is no room for the text.
func (d *dictionary) use(text []byte, rows int) (id uint32, ok bool) {
	id = d.recent
	if len(d.terms) == 0 || d.terms[id].text != string(text) {
		if id, ok = d.ids[string(text)]; !ok {
			if d.bytes >= dictionaryBytes+rows {
				return 0, false
			}
			id = d.add(string(text))
		}
	}
	d.terms[id].uses++
	d.recent = id
	return id, true
}

func (d *dictionary) add(text string) (id uint32) {
	if last := len(d.free) - 1; last >= 0 {
		id = d.free[last]
		d.free = d.free[:last]
	} else {
		id = uint32(len(d.terms))
		d.terms = append(d.terms, term{})
	}
	if d.ids == nil {
		d.ids = map[string]uint32{}
	}
	d.ids[text] = id
	d.terms[id].text = text
	d.bytes += termBytes + len(text)
	return id
}

// release ends one use of a text.
func (d *dictionary) release(id uint32) {
	t := &d.terms[id]
	t.uses--
	if t.uses > 0 {
		return
	}
	delete(d.ids, t.text)
	d.bytes -= termBytes + len(t.text)
	d.free = append(d.free, id)
	t.text = ""
	if len(d.ids) == 0 {
		*d = dictionary{}
	}
}
