//go:build synctests

package server

func init() { kgoMayBlockInBubble = true }
