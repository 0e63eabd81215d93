package holdfast

import "context"

// ForceRelease ends all claims on a lock, and returns their number. It needs the admin right. If the
// response is lost, the error has the code "outcome_unknown": a retry could evict the next holder.
func (c *Client) ForceRelease(ctx context.Context, name, reason string) (int, error) {
	return c.force(ctx, request{Op: "force", Name: name, Reason: reason})
}

// ForceReleaseClaim is like [Client.ForceRelease], but ends only the claim with this fencing token. If
// there is none, the error has the code "not_held".
func (c *Client) ForceReleaseClaim(ctx context.Context, name, reason string, fencingToken uint64) error {
	// A request leaves out 0, and would then end all claims.
	if fencingToken == 0 {
		return badRequest("the fencing token must not be 0")
	}
	_, err := c.force(ctx, request{Op: "force", Name: name, Reason: reason, FencingToken: fencingToken})
	return err
}

func (c *Client) force(ctx context.Context, r request) (int, error) {
	if err := checkString("the reason", r.Reason, reasonBytesMax); err != nil {
		return 0, err
	}
	response, err := c.query(ctx, r)
	if err != nil {
		return 0, err
	}
	return response.Released, nil
}

// mayHaveForced reports whether the call is a forced release without a response. Another copy could evict
// the next holder.
func (k *call) mayHaveForced() bool {
	return k.isInFlight && k.Op == "force"
}

func unknownOutcome(cause *Error) *Error {
	text := "the request may have taken effect: read the lock before you retry (" + cause.Message + ")"
	return &Error{Code: "outcome_unknown", Message: text, RequestID: cause.RequestID}
}
