//go:build !amd64

package log

func appendSums(sums []uint32, data []byte) []uint32 { return appendEachSum(sums, data) }
