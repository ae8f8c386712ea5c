export { createPartFromUri, GoogleGenAI } from '@google/genai';
