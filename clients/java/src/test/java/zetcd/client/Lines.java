package zetcd.client;

import java.util.ResourceBundle;
import java.util.concurrent.BlockingQueue;

/** A logger that collects its lines. */
record Lines(BlockingQueue<String> lines) implements System.Logger {
    @Override
    public String getName() {
        return "test";
    }

    @Override
    public boolean isLoggable(Level level) {
        return true;
    }

    @Override
    public void log(Level level, ResourceBundle bundle, String text, Throwable error) {
        lines.add(level + " " + text);
    }

    @Override
    public void log(Level level, ResourceBundle bundle, String format, Object... arguments) {
        lines.add(level + " " + format);
    }
}
