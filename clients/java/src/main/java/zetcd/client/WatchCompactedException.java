package zetcd.client;

import zetcd.messages.ErrorKind;

/**
 * Thrown when revisions that a watch still needs have been compacted. To recover, read the keys again and start a new
 * watch from that point.
 */
public final class WatchCompactedException extends ZetcdException {
    private static final long serialVersionUID = 1;

    private final long compactRevision;

    WatchCompactedException(long compactRevision) {
        super(ErrorKind.COMPACTED, 11, Retry.NEVER, "the first revision that can be watched is " + compactRevision);
        this.compactRevision = compactRevision;
    }

    /** Returns the earliest revision from which a new watch can start. */
    public long compactRevision() {
        return compactRevision;
    }
}
