package core

import "fmt"

// The types Place, a listing's cursor, and Lineage are opaque. They need an encoding because a node
// without a replica sends its queries to another node.

const (
	placeFormat   = "%q %d %d %d %t %t"
	lineageFormat = "%q %d %d %q %d %q"
)

// MarshalBinary implements encoding.BinaryMarshaler.
func (p Place) MarshalBinary() ([]byte, error) {
	return fmt.Appendf(nil, placeFormat, p.name, p.id, p.in, p.tag, p.begun, p.ended), nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (p *Place) UnmarshalBinary(b []byte) error {
	_, err := fmt.Sscanf(string(b), placeFormat, &p.name, &p.id, &p.in, &p.tag, &p.begun, &p.ended)
	return err
}

// MarshalBinary implements encoding.BinaryMarshaler.
func (l Lineage) MarshalBinary() ([]byte, error) {
	return fmt.Appendf(nil, lineageFormat, l.name, l.next, l.present.Number, l.present.Cluster, l.previous.Number, l.previous.Cluster), nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (l *Lineage) UnmarshalBinary(b []byte) error {
	_, err := fmt.Sscanf(string(b), lineageFormat, &l.name, &l.next, &l.present.Number,
		&l.present.Cluster, &l.previous.Number, &l.previous.Cluster)
	return err
}
