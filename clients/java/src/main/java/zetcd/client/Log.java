package zetcd.client;

import java.lang.System.Logger.Level;

/** Writes the client's events to the user's logger, if there is one. */
record Log(System.Logger logger) {
    void info(String event, String fields) {
        write(Level.INFO, event, fields);
    }

    void warn(String event, String fields) {
        write(Level.WARNING, event, fields);
    }

    /** Reports a mistake in the application, to the platform's logger if the user has set none. */
    void warnVisibly(String event, String fields) {
        (logger == null ? new Log(System.getLogger("zetcd")) : this).warn(event, fields);
    }

    private void write(Level level, String event, String fields) {
        if (logger == null) {
            return;
        }
        try {
            // Replace control characters so that keys and messages from members cannot inject log lines.
            logger.log(level, () -> event + ": " + fields.replaceAll("\\p{Cc}", "?"));
        } catch (RuntimeException _) {
            return; // The client works without its log.
        }
    }
}
