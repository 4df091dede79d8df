// Package browser tests the members' status page in headless Chromium. It is a separate module, so
// that the project does not depend on a browser library.
package browser
