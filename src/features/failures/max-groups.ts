/** The most groups in each list of `/failures`: more causes than a person would read. */
export const maxGroups = 100;
