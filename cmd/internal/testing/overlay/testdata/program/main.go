// This program is not a test, so it must refuse to run with the overlay.
package main

func main() {}
