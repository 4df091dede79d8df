//go:build race && realtime

package server

func init() { raceDetector = true }
