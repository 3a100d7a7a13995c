package grouping

import (
	"slices"
	"sort"
)

// blockNumbers is the most numbers in a block, and so bounds the numbers that one change moves.
const blockNumbers = 128

// numbers is a sorted set of message numbers.
type numbers struct {
	blocks [][]uint64 // none is empty, except the only block of an empty set
	n      int
}

// first returns the lowest number. The set must not be empty.
func (s *numbers) first() uint64 { return s.blocks[0][0] }

// blockOf returns the index of the block that has a number, or would have it.
func (s *numbers) blockOf(number uint64) int {
	last := len(s.blocks) - 1
	switch {
	case last == 0 || number >= s.blocks[last][0]:
		return last
	case number < s.blocks[1][0]:
		return 0
	}
	return sort.Search(last, func(i int) bool { return s.blocks[i+1][0] > number })
}

func (s *numbers) add(number uint64) {
	if s.blocks == nil {
		s.blocks = make([][]uint64, 1)
	}
	at := s.blockOf(number)
	block := s.blocks[at]
	place, _ := slices.BinarySearch(block, number)
	switch {
	case len(block) < blockNumbers:
		s.blocks[at] = slices.Insert(block, place, number)
	case place == blockNumbers:
		s.blocks = slices.Insert(s.blocks, at+1, append(make([]uint64, 0, blockNumbers), number))
	default:
		s.blocks[at] = block[:blockNumbers/2]
		s.blocks = slices.Insert(s.blocks, at+1, slices.Clone(block[blockNumbers/2:]))
		s.add(number)
		return
	}
	s.n++
}

// remove removes a number, which must be in the set.
func (s *numbers) remove(number uint64) {
	at := s.blockOf(number)
	place, _ := slices.BinarySearch(s.blocks[at], number)
	s.blocks[at] = slices.Delete(s.blocks[at], place, place+1)
	s.n--
	switch {
	case len(s.blocks[at]) > 0 || s.n == 0:
	case at == 0:
		s.blocks[0] = nil
		s.blocks = s.blocks[1:]
	default:
		s.blocks = slices.Delete(s.blocks, at, at+1)
	}
}
