// Package published defines View, the snapshot of a member's state that its event loop publishes after each round.
//
// Request handlers, probes and metrics read the View from Latest without locking, so they cost the loop nothing and
// notice when it is stuck. This package also holds what is derived from views alone: readiness and recent events.
//
// Do not rely on this package: it may change with any release.
package published
