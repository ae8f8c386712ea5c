export { ApolloServer } from '@apollo/server';
export { startStandaloneServer } from '@apollo/server/standalone';
export { GraphQLError } from 'graphql';
