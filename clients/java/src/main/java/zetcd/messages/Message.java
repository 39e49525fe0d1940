package zetcd.messages;

/** A message that can be encoded as MessagePack. */
public interface Message {
    /** Writes all fields using the shortest encoding. */
    void write(Packer out);

    /** Encodes the message as a frame body. */
    default byte[] toBytes() {
        Packer out = new Packer();
        write(out);
        return out.toBytes();
    }
}
